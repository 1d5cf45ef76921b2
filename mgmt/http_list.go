package mgmt

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/policy"
	"amqpd/mgmt/jsonshape"
)

// Page sizes (management-api §4).
const (
	defaultPageSize = 100
	maxPageSize     = 500
)

// single responds with one row, filtered by columns=.
func single[T any](c *call, s jsonshape.Of[T], row T) error {
	return c.item(withVersion(c, s).Row(row))
}

// items responds with all rows, in the given order or as sort= requests. Paging parameters are ignored
// (management-api §4).
func items[T any](c *call, s jsonshape.Of[T], rows []T) error {
	if err := c.takeTurnFor(len(rows)); err != nil {
		return err
	}
	if err := sortRows(c, s, rows); err != nil {
		return err
	}
	cols := jsonshape.ParseColumns(c.query("columns"))
	return c.respond(http.StatusOK, func(e *encoder) { writeRows(e, withVersion(c, s), rows, cols) })
}

// paged is like items, but supports filtering with name= and paging with page= (management-api §4).
// The filter must match one of a row's names. The rows are reordered in place.
func paged[T any](c *call, s jsonshape.Of[T], rows []T, names ...func(T) string) error {
	return pagedPrefix(c, s, rows, 0, names...)
}

// clientsNeeded returns how many connections or channels, in the broker's order, reach to the end of the requested page.
// It returns math.MaxInt if the response depends on all of them.
func (c *call) clientsNeeded() int {
	p, err := c.pageParameters()
	filters := p.match != nil || !c.isMonitor() || c.has("vhost") || c.r.Header.Get("X-Vhost") != ""
	sorts := c.query("sort") != "" || c.query("sort_reverse") == "true"
	if err != nil || filters || sorts {
		return math.MaxInt
	}
	return p.number * p.size
}

// pagedPrefix is paged for a list that lacks omitted rows. Those must lie beyond the page.
func pagedPrefix[T any](c *call, s jsonshape.Of[T], rows []T, omitted int, names ...func(T) string) error {
	return pagedOf(c, s, rows, len(rows)+omitted, omitted, names...)
}

// pagedOf is pagedPrefix for rows that the caller has already filtered. total is their number before that.
func pagedOf[T any](c *call, s jsonshape.Of[T], rows []T, total, omitted int, names ...func(T) string) error {
	if !c.queries().Has("page") {
		return items(c, s, rows)
	}
	p, err := c.pageParameters()
	if err != nil {
		return err
	}
	if err := c.takeTurnFor(len(rows)); err != nil {
		return err
	}
	if p.match != nil {
		matches := func(t T) bool {
			return slices.ContainsFunc(names, func(name func(T) string) bool { return p.match(name(t)) })
		}
		if rows, err = filtered(rows, matches); err != nil {
			return err
		}
	}
	if err := sortRows(c, s, rows); err != nil {
		return err
	}
	from := (p.number - 1) * p.size
	if from >= len(rows) && p.number > 1 {
		return &apiError{http.StatusBadRequest, "page_out_of_range", str("Page out of range, page: " + strconv.Itoa(p.number) +
			" page size: " + strconv.Itoa(p.size) + ", len: " + strconv.Itoa(len(rows)))}
	}
	shown := rows[from:min(from+p.size, len(rows))]
	cols := jsonshape.ParseColumns(c.query("columns"))
	return c.respond(http.StatusOK, func(e *encoder) {
		e.Begin('{')
		e.Member("total_count", integer(total), nil)
		e.Member("filtered_count", integer(len(rows)+omitted), nil)
		e.Member("item_count", integer(len(shown)), nil)
		e.Member("page", integer(p.number), nil)
		e.Member("page_size", integer(p.size), nil)
		e.Member("page_count", integer((len(rows)+omitted+p.size-1)/p.size), nil)
		e.Key("items")
		writeRows(e, s, shown, cols)
		e.End('}')
	})
}

// filterTime limits the time spent matching a pattern against all names of a list, because a crafted
// pattern can be slow on each.
const filterTime = 800 * time.Millisecond

// filtered returns the rows that match, or an error if matching takes longer than filterTime.
func filtered[T any](rows []T, fits func(T) bool) ([]T, error) {
	end, late := time.Now().Add(filterTime), false
	rows = slices.DeleteFunc(rows, func(t T) bool {
		late = late || time.Now().After(end)
		return late || !fits(t)
	})
	if late {
		return nil, badRequest("the pattern takes too long")
	}
	return rows, nil
}

// writeRows writes a list. A row that has none of the requested columns is written as [].
func writeRows[T any](e *encoder, s jsonshape.Of[T], rows []T, cols jsonshape.Columns) {
	e.Begin('[')
	for _, row := range rows {
		e.Separate()
		from := len(e.Buf)
		s.Row(row).Write(e, cols)
		e.EmptyAsList(from, cols)
		if len(e.Buf) >= jsonshape.FlushAt {
			e.Flush(e)
		}
	}
	e.End(']')
}

// sortRows sorts rows as sort= and sort_reverse= request. Ties keep the incoming, default order.
func sortRows[T any](c *call, s jsonshape.Of[T], rows []T) error {
	reverse, err := c.queryFlag("sort_reverse")
	if err != nil {
		return err
	}
	if key := c.query("sort"); key != "" {
		sortBy(s, rows, strings.Split(key, "."))
	}
	if reverse {
		slices.Reverse(rows)
	}
	return nil
}

// sortBy sorts rows by the value at path, which is computed once per row.
func sortBy[T any](s jsonshape.Of[T], rows []T, path []string) {
	type keyed struct {
		key value
		at  int // breaks ties, because a stable sort moves the rows far more often
		row T
	}
	sorted := make([]keyed, len(rows))
	for i, row := range rows {
		sorted[i] = keyed{s.Member(row, path[0]).At(path[1:]).Sortable(), i, row}
	}
	slices.SortFunc(sorted, func(a, b keyed) int { return cmp.Or(jsonshape.Compare(a.key, b.key), a.at-b.at) })
	for i := range sorted {
		rows[i] = sorted[i].row
	}
}

// queryFlag parses a boolean query parameter, which defaults to false.
func (c *call) queryFlag(name string) (bool, error) {
	switch text := c.query(name); text {
	case "true":
		return true, nil
	case "false", "":
		return false, nil
	default:
		return false, badValue("not_boolean", text)
	}
}

// pageRequest is the page that a query asks for.
type pageRequest struct {
	number, size int                    // number starts at 1
	match        func(name string) bool // nil matches everything
}

var errPaging = badRequest("Pagination parameters are invalid")

// pageParameters reads page, page_size, name and use_regex.
func (c *call) pageParameters() (pageRequest, error) {
	p := pageRequest{size: defaultPageSize}
	number, err := strconv.Atoi(c.query("page"))
	if err != nil {
		return p, errPaging
	}
	size, sizeText := defaultPageSize, "undefined"
	if text := c.query("page_size"); text != "" {
		if size, err = strconv.Atoi(text); err != nil {
			return p, errPaging
		}
		sizeText = strconv.Itoa(size)
	}
	if number < 1 || size < 1 || size > maxPageSize || number > math.MaxInt32 {
		return p, &apiError{http.StatusBadRequest, "invalid_pagination_parameters",
			str("Invalid pagination parameters: page number " + strconv.Itoa(number) + ", page size " + sizeText)}
	}
	p.number, p.size = number, size
	p.match, err = nameFilter(c.query("name"), c.query("use_regex") == "true")
	return p, err
}

// nameFilter returns a case-insensitive filter on names, or nil if text is empty.
func nameFilter(text string, isPattern bool) (func(string) bool, error) {
	if text == "" {
		return nil, nil
	}
	if isPattern {
		pattern, err := policy.CompilePattern("(?i)" + text)
		if err != nil {
			return nil, errPaging
		}
		return pattern.MatchString, nil
	}
	text = strings.ToLower(text)
	return func(name string) bool { return strings.Contains(strings.ToLower(name), text) }, nil
}
