package ctl

import (
	"cmp"
	"math"
	"net/http"
	"regexp"
	"strconv"
	"strings"
)

// superStreamOptions are the flags of add_super_stream that become arguments of its partitions.
var superStreamOptions = []struct {
	flag, argument string
	parse          func(text string) (value any, ok bool)
	hint           string
}{
	{"max-length-bytes", "x-max-length-bytes", parseSize, "valid example values: 100gb, 50mb"},
	{"max-age", "x-max-age", parseAge, "the value must be an ISO 8601 duration, e.g. PT10M30S for 10 minutes 30 seconds, P5DT8H for 5 days 8 hours"},
	{"stream-max-segment-size-bytes", "x-stream-max-segment-size-bytes", parseSize, "valid example values: 1gb, 50mb"},
	{"leader-locator", "x-queue-leader-locator", func(text string) (any, bool) {
		return text, text == "client-local" || text == "balanced" || text == "least-leaders" || text == "random"
	}, "valid values are client-local, balanced"},
	{"initial-cluster-size", "x-initial-cluster-size", parsePositive, "the value must be a positive integer"},
}

func addSuperStream(c *call) error {
	args := object{}
	for _, o := range superStreamOptions {
		if text := c.text(o.flag); text != "" {
			var ok bool
			if args[o.argument], ok = o.parse(text); !ok {
				return c.misused("Invalid value for --" + o.flag + ", " + o.hint)
			}
		}
	}
	body := object{"arguments": args}
	partitions, positive := parsePositive(cmp.Or(c.text("partitions"), "3"))
	switch keys := cmp.Or(c.text("binding-keys"), c.text("routing-keys")); {
	case c.text("binding-keys") != "" && c.text("routing-keys") != "":
		return c.misused("Specify --binding-keys or --routing-keys, not both.")
	case keys != "" && c.text("partitions") != "":
		return c.misused("Specify --partitions or --binding-keys, not both.")
	case keys != "":
		body["binding-keys"] = keys
	case !positive:
		return c.misused("The partition number must be greater than 0")
	default:
		body["partitions"] = partitions
	}
	c.banner("Adding a super stream...")
	if err := c.put(path("stream", "super-streams", c.vhost, c.args[0]), body); hasStatus(err, http.StatusBadRequest) {
		return fail(exitSoftware, "%s", err)
	} else if err != nil {
		return err
	}
	return c.say("Super stream %s has been created", c.args[0])
}

func deleteSuperStream(c *call) error {
	c.banner("Deleting a super stream...")
	if err := c.delete(path("stream", "super-streams", c.vhost, c.args[0])); hasStatus(err, http.StatusNotFound) {
		return fail(exitSoftware, "stream_not_found")
	} else if err != nil {
		return err
	}
	return c.say("Super stream %s has been deleted", c.args[0])
}

func parsePositive(text string) (any, bool) {
	n, err := strconv.Atoi(text)
	return n, err == nil && n > 0
}

// sizeUnits has the units of RabbitMQ's sizes, in lower case. One without a B is a power of 1024.
var sizeUnits = map[string]int64{
	"": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
}

// parseSize returns the bytes of a size such as 20gb.
func parseSize(text string) (any, bool) {
	unit := strings.TrimLeft(text, "0123456789")
	n, err := strconv.ParseInt(strings.TrimSuffix(text, unit), 10, 64)
	factor, known := sizeUnits[strings.ToLower(unit)]
	return n * factor, err == nil && known && n <= math.MaxInt64/factor
}

var isoDuration = regexp.MustCompile(`^P(?:(\d{1,9})Y)?(?:(\d{1,9})M)?(?:(\d{1,9})D)?(?:T(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,9})S)?)?$`)

// parseAge turns an ISO 8601 duration into a value of x-max-age. A year has 365 days, and a month 30.
func parseAge(text string) (any, bool) {
	const day = 24 * 3600
	parts := isoDuration.FindStringSubmatch(text)
	if parts == nil {
		return nil, false
	}
	var seconds int64
	for i, unit := range []int64{365 * day, 30 * day, day, 3600, 60, 1} {
		n, _ := strconv.ParseInt(parts[i+1], 10, 64) // an absent part is 0
		seconds += n * unit
	}
	return strconv.FormatInt(seconds, 10) + "s", seconds > 0
}
