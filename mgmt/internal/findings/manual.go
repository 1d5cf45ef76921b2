package findings

var manualSections = map[string]string{}
