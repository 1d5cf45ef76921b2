package console

import (
	"net/http"
	"testing"
)

// These scripts intercept the page's DELETE requests. One delays the node's response; the other fails
// the request without sending it.
const (
	holdDeletion = `(() => {
		const real = window.fetch;
		window.fetch = async (url, options) => {
			const answer = await real(url, options);
			if (options?.method === 'DELETE') await new Promise(release => { window.release = release; });
			return answer;
		};
		return true;
	})()`
	refuseDeletion = `(() => {
		const real = window.fetch;
		window.fetch = (url, options) => options?.method === 'DELETE' ? Promise.resolve(new Response('{"reason":"not today"}', { status: 500 })) : real(url, options);
		return true;
	})()`
	askAgain = "(document.querySelector('.pulse').click(), true)" // clicks "refresh now"
)

// The console stops polling an object as soon as its deletion starts, because the browser would log
// the 404. A new object with the same name is polled again.
func TestDeletedIsNotPolled(t *testing.T) {
	n := start(t)
	user := map[string]any{"password": "secret", "tags": "monitoring"}
	n.must(http.MethodPut, "/users/nina", user)
	p := n.asGuest()
	p.visit("users", "nina")
	p.eval(holdDeletion, new(bool))
	p.press("Delete user")
	p.says("What will be removed")
	p.press("Delete user")
	p.until("the node's answer", "window.release")
	n.gone("/users/nina")
	const elsewhere = "/api/vhosts?columns=name,cluster_state"
	asked := p.asked(elsewhere)
	p.eval(askAgain, new(bool))
	p.wait("the others to be asked again", func() (bool, string) { return p.asked(elsewhere) > asked, "" })
	p.eval("(window.release(), true)", new(bool))
	p.is("Users")

	n.must(http.MethodPut, "/users/nina", user)
	p.visit("users", "nina")
	p.says("This user has no permissions")
}

// Polling resumes if the deletion fails.
func TestDeletionFails(t *testing.T) {
	n := start(t)
	n.must(http.MethodPut, "/users/nina", map[string]any{"password": "secret", "tags": "monitoring"})
	p := n.asGuest()
	p.visit("users", "nina")
	p.eval(refuseDeletion, new(bool))
	p.press("Delete user")
	p.says("What will be removed")
	asked := p.asked("/api/users/nina?version=true")
	p.press("Delete user")
	p.says("not today")
	p.wait("the user to be asked about again", func() (bool, string) { return p.asked("/api/users/nina?version=true") > asked, "" })
	p.press("Cancel")
	p.is("nina")
}
