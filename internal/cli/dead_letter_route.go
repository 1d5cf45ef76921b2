package cli

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"amqpd/internal/api/nodeclient"
)

// withoutPreview has the answers of a broker that lacks the preview of a deletion, or does not show it to the user.
var withoutPreview = []int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed}

// cutRoutes returns the node's warnings about queues that lose their dead-letter route if an object is
// deleted, and about the federation links that then end. route is the object's path in the API.
func (c *call) cutRoutes(route string) []string {
	var preview struct{ Warnings []string }
	err := c.do(http.MethodPost, "/api/preview"+strings.TrimPrefix(route, "/api")+"/deletion", nil, &preview)
	if err == nil || slices.ContainsFunc(withoutPreview, func(status int) bool { return nodeclient.HasStatus(err, status) }) {
		return preview.Warnings
	}
	return []string{fmt.Sprintf("It is not known whether this cuts the dead-letter route of a queue, because the preview failed: %v", err)}
}
