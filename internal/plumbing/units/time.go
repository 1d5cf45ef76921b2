package units

import (
	"errors"
	"math"
	"strconv"
	"time"
)

// dateLayouts has every form in which a command prints a date, and the shorter forms that people type. Each layout with
// seconds also accepts a fraction of a second.
var dateLayouts = []string{
	time.RFC3339, "2006-01-02 15:04:05Z07:00", "20060102T150405Z07:00", // the last is in the names of scheduled backups
	time.DateTime, "2006-01-02 15:04", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly,
}

// The errors say what a flag takes. The caller adds the flag's name.
var (
	errNoTime     = errors.New(`give an age such as 90m or 7d, a local time such as 22:30 or "2027-01-31 22:30", or a time such as 2027-01-31T12:00:00Z`)
	errNoDuration = errors.New("give a duration with its unit, such as 500ms, 90s, 1h30m or 7d")
)

// Time parses a point in time. A duration means so long before now. A time without a zone is in the zone of now, and a time
// of day means the last time that the clock showed it.
func Time(text string, now time.Time) (time.Time, error) {
	age, isAge := Duration(text)
	if isAge {
		return now.Add(-age), nil
	}
	for _, layout := range dateLayouts {
		at, err := time.ParseInLocation(layout, text, now.Location())
		if err == nil && !at.IsZero() { // callers take the zero time for a missing flag
			return at, nil
		}
	}
	for _, layout := range []string{time.TimeOnly, "15:04"} {
		clock, err := time.Parse(layout, text)
		if err != nil {
			continue
		}
		at := time.Date(now.Year(), now.Month(), now.Day(), clock.Hour(), clock.Minute(), clock.Second(), clock.Nanosecond(), now.Location())
		if at.After(now) {
			at = at.AddDate(0, 0, -1)
		}
		return at, nil
	}
	return time.Time{}, errNoTime
}

// DurationOrNumber parses a duration, or a plain number of the given unit. It is for the values that RabbitMQ's users know
// as numbers, such as a timeout in seconds. Anywhere else a plain number would be a guess: --keep 7 could mean days or archives.
func DurationOrNumber(text string, unit time.Duration) (time.Duration, error) {
	number, err := strconv.ParseFloat(text, 64)
	if err == nil && number >= 0 && number*float64(unit) < math.MaxInt64 {
		return time.Duration(number * float64(unit)), nil
	}
	return durationWithUnit(text)
}

func durationWithUnit(text string) (time.Duration, error) {
	d, isValid := Duration(text)
	if !isValid {
		return 0, errNoDuration
	}
	return d, nil
}
