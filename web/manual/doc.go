// Package manual finds pages and words in the manual that the binary contains, and renders a page for the console.
package manual
