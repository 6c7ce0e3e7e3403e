import { render } from 'preact'
import '../shared/base.css'
import { applyTheme } from '../shared/theme.js'
import { Dashboard } from './dashboard.js'
import './dashboard.css'
import './tables.css'
import './trace.css'

applyTheme()
render(<Dashboard />, document.body)
