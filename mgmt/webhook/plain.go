package webhook

import (
	"regexp"
	"strings"
)

var (
	// markup replaces the characters of Slack's and Discord's mentions (<!channel>, <@123>), of Markdown's links
	// and code spans, and line breaks.
	markup = strings.NewReplacer("<", "‹", ">", "›", "`", "ˋ", "](", "] (", "\n", " ", "\r", " ")

	// mention matches an @ that a chat may take for a mention. Mattermost looks at the start of a word, and Discord
	// finds @everyone and @here anywhere. The @ in a node's name, such as amqpd@host, does not match, so that a
	// command in the advice can be copied.
	mention = regexp.MustCompile(`(?i)(^|[^a-z0-9])@+|@(everyone|here|channel\b|all\b)`)

	// entity matches a character reference such as &#64;, which Markdown would turn into the character.
	entity = regexp.MustCompile(`&(#?\w+;)`)
)

// plain keeps a line from notifying people or changing the layout in a chat. Clients choose the names of queues and
// connections, and those names are anywhere in a finding's sentences. So plain replaces the active characters in the
// whole line with others that look alike, which does not depend on how each chat treats quoted text.
func plain(line string) string {
	line = entity.ReplaceAllString(markup.Replace(line), "＆$1")
	return mention.ReplaceAllStringFunc(line, func(match string) string { return strings.ReplaceAll(match, "@", "＠") })
}
