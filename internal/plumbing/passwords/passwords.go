// Package passwords finds the passwords in a text, so that reports and command lines can be shown without them.
package passwords

import "regexp"

// Mask stands for a password.
const Mask = "********"

var (
	// secretName matches the names of fields and options whose value is a secret.
	secretName = regexp.MustCompile(`(?i)(pass|password|passphrase|secret|token|cookie)$`)

	// places match a password as their first group. People type passwords without escaping them, so the one in a URL
	// reaches to the last @.
	places = []*regexp.Regexp{
		regexp.MustCompile(`(?s)://[^:/\s]*:(.+)@`),
		regexp.MustCompile(`(?i)(?:password|secret|token)=([^&]+)`),
		regexp.MustCompile(`(?i)(?:pass|password|secret|token)"\s*:\s*"((?:[^"\\]|\\.)+)"`),
	}
)

// IsName reports whether a field or an option of this name holds a secret.
func IsName(name string) bool { return secretName.MatchString(name) }

// Overwrite replaces each byte of the passwords in text with x.
func Overwrite(text []byte) {
	for _, place := range places {
		for _, match := range place.FindAllSubmatchIndex(text, -1) {
			for i := match[2]; i < match[3]; i++ {
				text[i] = 'x'
			}
		}
	}
}

// Hide replaces the passwords in a decoded JSON value. It changes lists and objects in place.
func Hide(value any) any {
	switch value := value.(type) {
	case string:
		for _, place := range places {
			value = place.ReplaceAllStringFunc(value, func(found string) string {
				match := place.FindStringSubmatchIndex(found)
				return found[:match[2]] + Mask + found[match[3]:]
			})
		}
		return value
	case []any:
		for i := range value {
			value[i] = Hide(value[i])
		}
	case map[string]any:
		for name := range value {
			if IsName(name) {
				value[name] = Mask
			} else {
				value[name] = Hide(value[name])
			}
		}
	}
	return value
}
