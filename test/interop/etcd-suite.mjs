// Forwards the path that docs/reference/etcd-compatibility.md names.
import '../suites/interop/etcd-suite.mjs'
