package mirror

// SimSetMaxLag sets maxLag.
func SimSetMaxLag(entries int) { maxLag = entries }
