package policy

import (
	"strconv"
	"strings"
	"time"
)

// Rate is a number of deliveries in a unit of time. The zero value means that there is no limit.
type Rate struct {
	Count int64
	Per   time.Duration
}

// maxRateCount is the largest Count. It keeps the interval between two deliveries long enough to be exact in nanoseconds.
const maxRateCount = 10_000_000

var rateUnits = map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour}

// ParseRate parses a rate such as "100/s", "30/m" or "5/h".
func ParseRate(text string) (r Rate, ok bool) {
	digits, unit, _ := strings.Cut(text, "/")
	count, err := strconv.ParseUint(digits, 10, 63)
	if err != nil || count == 0 || count > maxRateCount || rateUnits[unit] == 0 {
		return Rate{}, false
	}
	return Rate{int64(count), rateUnits[unit]}, true
}

// rateOf returns the rate in the value of an argument or a policy key.
func rateOf(v any) (r Rate, ok bool) {
	text, _ := v.(string)
	return ParseRate(text)
}

// String returns the form that ParseRate reads, or "" for no limit.
func (r Rate) String() string {
	for name, unit := range rateUnits {
		if unit == r.Per {
			return strconv.FormatInt(r.Count, 10) + "/" + name
		}
	}
	return ""
}

// PerSecond returns the deliveries in a second, or 0 for no limit.
func (r Rate) PerSecond() float64 {
	if r.Count == 0 {
		return 0
	}
	return float64(r.Count) / r.Per.Seconds()
}

// Interval returns the time between two deliveries, rounded up, or 0 for no limit.
func (r Rate) Interval() time.Duration {
	if r.Count == 0 {
		return 0
	}
	return (r.Per + time.Duration(r.Count) - 1) / time.Duration(r.Count)
}
