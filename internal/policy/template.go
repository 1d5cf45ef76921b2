package policy

import (
	"regexp/syntax"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Template is a Pattern with variables, such as {client_id}, that stand for literal text. A template is compiled once and gets
// the values with each match, so a fleet of devices shares one template where it would need a Pattern for each device.
// A Template is safe for concurrent use.
type Template struct {
	pattern *Pattern
	slots   []slot // by the number of the group
}

// slot describes a group of a template. Each variable is parsed as an empty group, at which the matchers compare its value.
type slot struct {
	isVariable bool
	variable   int  // index into the values
	fold       bool // case is ignored
}

// slotPrefix starts the name of a variable's group. The index of the variable follows.
const slotPrefix = "amqpdSlot"

// CompileTemplate compiles a text with the given variables. The result is nil if the text is invalid, or if a value could be
// more than a literal in its place: in "[{x}]" it would be a set of characters, and in "{x}+" its last character would repeat.
// The caller must then put the quoted values into the text, and compile a Pattern.
func CompileTemplate(text string, variables ...string) *Template {
	if strings.Contains(text, slotPrefix) {
		return nil
	}
	var groups []string
	uses := 0
	for i, variable := range variables {
		if couldJoinSyntax(text, variable) {
			return nil
		}
		groups = append(groups, variable, "(?P<"+slotPrefix+strconv.Itoa(i)+">)")
		uses += strings.Count(text, variable)
	}
	root, arounds, err := parsePattern(strings.NewReplacer(groups...).Replace(text), MaxPattern)
	if err != nil {
		return nil
	}
	t := &Template{slots: make([]slot, root.MaxCap()+1)}
	if t.findSlots(root) != uses {
		return nil
	}
	if t.pattern, err = newPattern(text, root, arounds); err != nil {
		return nil
	}
	return t
}

// couldJoinSyntax reports whether a value of the variable could complete a count as in "a{1,{x}}", an octal escape as in `\0{x}`,
// or the name of a class as in "[[:alpha{x}]". The parser accepts a group in these places, so findSlots does not notice them.
func couldJoinSyntax(text, variable string) bool {
	pieces := strings.Split(text, variable)
	for i, after := range pieces[1:] {
		before := strings.TrimRight(pieces[i], "0123456789,")
		if strings.HasSuffix(before, "{") || strings.HasSuffix(before, `\`) || strings.HasPrefix(after, "]") {
			return true
		}
	}
	return false
}

// findSlots records the variables below re, and returns their number. It leaves out a variable that has a quantifier of its own,
// and one inside a counted repetition, which would multiply the size of the value.
func (t *Template) findSlots(re *syntax.Regexp) (found int) {
	if number, isSlot := strings.CutPrefix(re.Name, slotPrefix); isSlot {
		variable, _ := strconv.Atoi(number) // CompileTemplate has written it
		t.slots[re.Cap] = slot{isVariable: true, variable: variable, fold: re.Flags&syntax.FoldCase != 0}
		return 1
	}
	isQuantifier := re.Op == syntax.OpStar || re.Op == syntax.OpPlus || re.Op == syntax.OpQuest
	if re.Op == syntax.OpRepeat || isQuantifier && strings.HasPrefix(re.Sub[0].Name, slotPrefix) {
		return 0
	}
	for _, sub := range re.Sub {
		found += t.findSlots(sub)
	}
	return found
}

// Size is like Pattern.Size.
func (t *Template) Size() int { return t.pattern.size }

// Match is Pattern.MatchString for the text with the given values, which are in the order of the variables. ok is false if the
// template cannot stand for that text, because a value is empty or not UTF-8, or because the text might exceed MaxPattern.
func (t *Template) Match(s string, values ...string) (matches, ok bool) {
	size := t.pattern.size + len(t.pattern.source)
	for _, slot := range t.slots {
		if !slot.isVariable {
			continue
		}
		value := values[slot.variable]
		if value == "" || !utf8.ValidString(value) {
			return false, false
		}
		size += 2 * len(value) // each byte may need a backslash
	}
	if size > MaxPattern {
		return false, false
	}
	steps := maxSteps
	return t.pattern.matchFilled(s, filling{t.slots, values}, &steps), true
}

// filling holds the values for one match of a Template. A plain Pattern has the zero value.
type filling struct {
	slots  []slot
	values []string
}

// isVariable reports whether the group with the given number stands for a variable.
func (f filling) isVariable(group int) bool { return group < len(f.slots) && f.slots[group].isVariable }

// cut returns s without the value of a group at its start, and whether s starts with that value. Each character costs a step.
func (f filling) cut(group int, s string, steps *int) (rest string, found bool) {
	slot := f.slots[group]
	for _, want := range f.values[slot.variable] {
		*steps--
		got, width := utf8.DecodeRuneInString(s)
		if width == 0 || !sameRune(want, got, slot.fold) {
			return s, false
		}
		s = s[width:]
	}
	return s, true
}
