package relaywire

import (
	"encoding/json"

	"amqpd/amqp"
	"amqpd/internal/protocol/refusal"
)

// Refusal returns the error in a NoticeRefused.
func Refusal(body []byte) *amqp.Error {
	var e amqp.Error
	if json.Unmarshal(body, &e) != nil {
		return amqp.InternalError()
	}
	return refusal.Received(&e)
}
