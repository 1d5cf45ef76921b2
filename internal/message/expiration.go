package message

import (
	"strconv"
	"strings"
)

// maxTTL is the longest time to live, in milliseconds: ten years.
const maxTTL = 315_360_000_000

// ParseExpiration parses the expiration property, a decimal number of milliseconds with an optional
// sign. If s is invalid, why is the reason in RabbitMQ's wording (amqp-behaviour §5.1).
func ParseExpiration(s string) (ms int64, why string) {
	digits := strings.TrimLeft(s, "+-")
	sign := s[:len(s)-len(digits)]
	n := 0
	for n < len(digits) && digits[n] >= '0' && digits[n] <= '9' {
		n++
	}
	if n == 0 || len(sign) > 1 {
		return 0, "no_integer"
	}
	if rest := digits[n:]; rest != "" {
		return 0, "{leftover_string,\"" + rest + "\"}"
	}
	number := strings.TrimLeft(digits, "0")
	if number == "" {
		return 0, ""
	}
	if sign == "-" {
		return 0, "{value_negative,-" + number + "}"
	}
	v, err := strconv.ParseInt(number, 10, 64)
	if err != nil || v > maxTTL {
		return 0, "{value_too_large," + number + "}"
	}
	return v, ""
}
