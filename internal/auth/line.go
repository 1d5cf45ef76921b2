package auth

import (
	"errors"
	"fmt"

	"amqpd/internal/plumbing/admission"
)

// ErrBusy means that a password was not checked, because of other logins that wait for their hashes. It says nothing
// about the credentials, so the client must not get a refusal, after which many stop trying.
var ErrBusy = errors.New("too many logins are waiting")

// enterLine waits until a password may be hashed. present is Request.Present. The error is or wraps ErrBusy.
func (a *Authenticator) enterLine(present func() bool) error {
	if present == nil {
		present = func() bool { return true }
	}
	err := a.line.Enter(present)
	switch err {
	case nil:
		return nil
	case admission.ErrLeft:
		return fmt.Errorf("%w, and the client has left", ErrBusy)
	}
	return ErrBusy
}
