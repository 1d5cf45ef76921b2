/** The entry point of the manual's pages. They are plain HTML, and only take the console's theme. */
import { applyTheme } from './ui/theme.js';

applyTheme();
