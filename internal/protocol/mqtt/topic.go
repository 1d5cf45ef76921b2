package mqtt

import (
	"bytes"
	"strings"
	"unicode/utf8"
)

// A topic becomes a routing key by turning its slashes into dots. By default its own dots stay, so they
// separate levels too, and come back as slashes. With Server.ExactTopics they become slashes in the key,
// which loses nothing. The normal form of a topic or filter is what comes back.

// maxKey is the number of bytes that an envelope holds of a routing key.
const maxKey = 255

// sparkplugDot stands for the dot of a Sparkplug namespace in a routing key.
const sparkplugDot = "___"

// appendKey appends the routing key of a topic.
func (s *Server) appendKey(b, topic []byte) []byte {
	if at := s.namespaceDot(topic, ".", '/'); at > 0 {
		b, topic = append(append(b, topic[:at]...), sparkplugDot...), topic[at+1:]
	}
	b = append(b, topic...)
	key := b[len(b)-len(topic):]
	for i, c := range key {
		if c == '/' {
			key[i] = '.'
		} else if c == '.' && s.ExactTopics {
			key[i] = '/'
		}
	}
	return b
}

// appendTopic is the reverse of appendKey.
func (s *Server) appendTopic(b, key []byte) []byte {
	if at := s.namespaceDot(key, sparkplugDot, '.'); at > 0 {
		b, key = append(append(b, key[:at]...), '.'), key[at+len(sparkplugDot):]
	}
	b = append(b, key...)
	topic := b[len(b)-len(key):]
	for i, c := range topic {
		if c == '.' {
			topic[i] = '/'
		} else if c == '/' && s.ExactTopics {
			topic[i] = '.'
		}
	}
	return b
}

// namespaceDot returns the offset of dot if name starts with a Sparkplug namespace such as spBv1.0 and a
// separator. Otherwise it returns 0.
func (s *Server) namespaceDot(name []byte, dot string, separator byte) int {
	const prefix, digits = len("spBv"), "0123456789"
	if !s.Sparkplug || !bytes.HasPrefix(name, []byte("spBv")) && !bytes.HasPrefix(name, []byte("spAv")) {
		return 0
	}
	afterMajor := bytes.TrimLeft(name[prefix:], digits)
	minor, found := bytes.CutPrefix(afterMajor, []byte(dot))
	rest := bytes.TrimLeft(minor, digits)
	if !found || len(afterMajor) == len(name)-prefix || len(rest) == len(minor) || len(rest) == 0 || rest[0] != separator {
		return 0
	}
	return len(name) - len(afterMajor)
}

// normal returns the normal form of a topic or filter.
func (s *Server) normal(name []byte) string {
	return string(s.appendTopic(nil, s.appendKey(nil, name)))
}

// bindingKey returns the binding key of a valid filter. It matches more than the filter does if that begins
// with a wildcard or has a level "*".
func (s *Server) bindingKey(filter string) string {
	return string(s.appendBindingKey(make([]byte, 0, maxKey), filter))
}

// hasBindingKey reports whether key is the binding key of a valid filter, without allocating that key.
func (s *Server) hasBindingKey(filter, key string) bool {
	return string(s.appendBindingKey(make([]byte, 0, maxKey), filter)) == key
}

func (s *Server) appendBindingKey(b []byte, filter string) []byte {
	at := len(b)
	b = s.appendKey(b, []byte(filter))
	for i, c := range b[at:] {
		if c == '+' {
			b[at+i] = '*'
		}
	}
	return b
}

// filterOf is the reverse of bindingKey.
func (s *Server) filterOf(key string) string {
	filter := s.appendTopic(make([]byte, 0, maxKey), []byte(key))
	for i, c := range filter {
		if c == '*' && isWholeLevel(filter, i) {
			filter[i] = '+'
		}
	}
	return string(filter)
}

// isWholeLevel reports whether the byte at offset i is a level of its own.
func isWholeLevel[S string | []byte](filter S, i int) bool {
	return (i == 0 || filter[i-1] == '/') && (i == len(filter)-1 || filter[i+1] == '/')
}

// cutKey returns as much of a routing key as fits an envelope, in whole characters.
func cutKey(key []byte) []byte {
	if len(key) <= maxKey {
		return key
	}
	end := maxKey
	for end > 0 && !utf8.RuneStart(key[end]) {
		end--
	}
	return key[:end]
}

// validTopic reports whether a message may be published to a topic, which is valid text.
func validTopic(topic []byte) bool {
	return len(topic) > 0 && bytes.IndexByte(topic, '+') < 0 && bytes.IndexByte(topic, '#') < 0
}

// repairTopic makes a valid topic of b[at:], which comes from any routing key. A client would
// disconnect at an invalid one, and then get it again.
func repairTopic(b []byte, at int) []byte {
	if len(b) == at {
		return append(b, '/')
	}
	valid := utf8.Valid(b[at:])
	for i, c := range b[at:] {
		if c == '+' || c == '#' || c == 0 || c >= utf8.RuneSelf && !valid {
			b[at+i] = '_'
		}
	}
	return b
}

func validFilter(filter string) bool {
	for i, c := range []byte(filter) {
		if c == '#' && i < len(filter)-1 || (c == '#' || c == '+') && !isWholeLevel(filter, i) {
			return false
		}
	}
	return filter != ""
}

func hasWildcard(filter string) bool {
	return strings.Contains(filter, "+") || strings.Contains(filter, "#")
}

// hasStar reports whether a filter has a level that its binding key turns into a wildcard.
func hasStar(filter string) bool {
	return strings.Contains(filter, "*") && strings.Contains("/"+filter+"/", "/*/")
}

// matches reports whether a valid filter matches a topic.
func matches[S string | []byte](filter string, topic S) bool {
	if len(topic) > 0 && topic[0] == '$' && filter[0] != '$' {
		return false
	}
	t := 0
	for f := range len(filter) {
		switch c := filter[f]; {
		case c == '#':
			return true
		case c == '+':
			for t < len(topic) && topic[t] != '/' {
				t++
			}
		case t == len(topic):
			return filter[f:] == "/#"
		case topic[t] != c:
			return false
		default:
			t++
		}
	}
	return t == len(topic)
}

// literalPrefix returns what all topics that match a filter begin with.
func literalPrefix(filter string) string {
	filter = strings.TrimSuffix(filter, "/#")
	if i := strings.IndexAny(filter, "+#"); i >= 0 {
		return filter[:i]
	}
	return filter
}

// nextCandidate returns where a search in byte order can go on after topic: nothing between the two matches the
// filter. The result may be less than topic.
func nextCandidate(filter, topic string) string {
	t, wildcardEnd := 0, -1 // offsets in topic
	for f := range len(filter) {
		switch c := filter[f]; {
		case c == '#':
			return ""
		case c == '+':
			n := strings.IndexByte(topic[t:], '/')
			if n < 0 {
				return ""
			}
			t += n
			wildcardEnd = t
		case t == len(topic) || topic[t] < c:
			return topic[:t] + literalPrefix(filter[f:])
		case topic[t] > c:
			return afterBranch(topic, wildcardEnd)
		default:
			t++
		}
	}
	return afterBranch(topic, wildcardEnd)
}

// afterBranch returns the least string above all that begin like topic, up to and including its slash at the given
// offset. It returns "" if that is negative.
func afterBranch(topic string, slash int) string {
	if slash < 0 {
		return ""
	}
	return topic[:slash] + string('/'+1)
}
