/** Reads the XML of S3's responses. */
import { XMLParser } from 'fast-xml-parser'

/** An element's children by name. A child that has no children of its own is its text. */
export interface XmlElement {
  readonly [name: string]: readonly (XmlElement | string)[] | undefined
}

/** Returns an element whose child is the root, or an empty one if the XML is malformed or cut off. */
export function parseXml(body: Buffer): XmlElement {
  return parse(body, true)
}

/**
 * Returns the `Error` element of a response, if it has one. It may be malformed, for example if the
 * server quotes a URL without escaping it, because its code still decides what happens next.
 */
export function parseXmlError(body: Buffer): XmlElement | undefined {
  return xmlElements(parse(body, false), 'Error')[0]
}

function parse(body: Buffer, validates: boolean): XmlElement {
  const parser = new XMLParser({
    isArray: () => true,
    ignorePiTags: true,
    // A key or token must stay as it is, even if it looks like a number or ends with a space.
    parseTagValue: false,
    trimValues: false,
    // This also decodes numeric references, such as the `&#34;` of servers written in Go.
    htmlEntities: true,
  })
  try {
    // A server may send white space first, to keep a slow request alive.
    return parser.parse(body.toString().trim(), validates)
  } catch {
    return {}
  }
}

/** Returns the children with this name. */
export function xmlElements(parent: XmlElement, name: string): XmlElement[] {
  return (parent[name] ?? []).map((child) => (typeof child === 'string' ? {} : child))
}

/** Returns the text of the first child with this name, or ''. */
export function xmlText(parent: XmlElement | undefined, name: string): string {
  const child = parent?.[name]?.[0]
  return typeof child === 'string' ? child : ''
}
