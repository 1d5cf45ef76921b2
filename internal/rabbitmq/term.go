package rabbitmq

import "strings"

// Term is an Erlang term. A map is a List of pairs.
type Term struct {
	Kind  Kind
	Text  string // of an Atom, a Text or a Number
	Items []Term // of a Tuple or a List
}

// Kind is the type of a Term.
type Kind uint8

// The kinds of terms. Strings and binaries are Text.
const (
	Atom Kind = iota
	Text
	Number
	Tuple
	List
)

// ParseTerm reads one term.
func ParseTerm(source string) (Term, error) {
	term, err := parseTerm([]byte(source))
	return exportTerm(term), err
}

func exportTerm(term any) (t Term) {
	var items []any
	switch term := term.(type) {
	case atom:
		return Term{Kind: Atom, Text: string(term)}
	case text:
		return Term{Kind: Text, Text: string(term)}
	case num:
		return Term{Kind: Number, Text: string(term)}
	case tuple:
		t.Kind, items = Tuple, term
	case list:
		t.Kind, items = List, term
	}
	for _, item := range items {
		t.Items = append(t.Items, exportTerm(item))
	}
	return t
}

var termEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, `'`, `\'`)

// String returns the term in a form that ParseTerm reads.
func (t Term) String() string {
	items := make([]string, len(t.Items))
	for i, item := range t.Items {
		items[i] = item.String()
	}
	switch {
	case t.Kind == Tuple:
		return "{" + strings.Join(items, ", ") + "}"
	case t.Kind == List:
		return "[" + strings.Join(items, ", ") + "]"
	case t.Kind == Text:
		return `"` + termEscapes.Replace(t.Text) + `"`
	case t.Kind == Atom && (t.Text == "" || strings.Trim(t.Text, "abcdefghijklmnopqrstuvwxyz_") != "" || t.Text[0] == '_'):
		return "'" + termEscapes.Replace(t.Text) + "'"
	}
	return t.Text
}
