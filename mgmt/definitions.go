package mgmt

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"strings"

	"amqpd/internal/api/audit"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/textfile"
	"amqpd/internal/policy"
)

// exportDefinitions handles GET /api/definitions and /api/definitions/{vhost}. The export is streamed
// and never held in memory as a whole (management-api §13.1).
func exportDefinitions(c *call) error {
	o := meta.ExportOptions{RabbitMQVersion: c.s.broker.RabbitMQVersion(), DefaultQueueType: c.s.broker.DefaultQueueType(""), Pauses: true}
	if c.has("vhost") {
		o.PerVhost, o.Vhost = true, c.path("vhost")
		if _, exists := c.view().Vhost(o.Vhost); !exists {
			return badRequest("vhost_not_found")
		}
	}
	if name := c.query("download"); name != "" {
		c.w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	}
	c.audited("definitions.export", o.Vhost, "", "")
	return c.respondStream(func(w io.Writer) error { return meta.Export(c.view(), w, o) })
}

// importDefinitions handles POST to the same paths. It responds with 204, or with 303 for a form that
// has a redirect field.
func importDefinitions(c *call) error {
	file, redirect, err := c.definitionsFile()
	if err != nil {
		return err
	}
	o, err := c.importOptions()
	if err != nil {
		return err
	}
	var warnings []string
	o.Warn = func(text string) { warnings = append(warnings, text) }
	if err := c.s.broker.Import(c.requester(), bytes.NewReader(file), o); err != nil {
		return importError(err)
	}
	c.warn(warnings...)
	c.s.broker.Audit(broker.AuditEvent{
		Actor: c.actor(), Action: "definitions.import", Vhost: o.Vhost, Detail: fmt.Sprintf("octets=%d", len(file)),
		Facts: audit.Facts{Removal: c.actor().RemovalID()},
	})
	if redirect != "" {
		c.w.Header().Set("Location", redirect)
		c.w.Header().Set("Content-Length", "0")
		c.w.WriteHeader(http.StatusSeeOther)
		return nil
	}
	return c.noContent()
}

func (c *call) importOptions() (broker.ImportOptions, error) {
	o := broker.ImportOptions{ServerNamed: c.query("server_named") == "true"}
	if !c.has("vhost") {
		// The target of a restore, which sets server_named, or of a migration takes the place of the file's cluster.
		o.KeepClusterID = !o.ServerNamed && c.query("identity") != "true" && c.view().InUse()
		return o, nil
	}
	o.PerVhost, o.Vhost = true, c.path("vhost")
	_, exists := c.view().Vhost(o.Vhost)
	if !exists {
		return o, noVhost()
	}
	return o, nil
}

// definitionsFile returns the definitions of a request: the body itself, or the file field of a form.
func (c *call) definitionsFile() (file []byte, redirect string, err error) {
	text, err := c.readAll()
	if err != nil {
		return nil, "", err
	}
	if err := c.affordObjects(text); err != nil {
		return nil, "", err
	}
	kind, params, _ := mime.ParseMediaType(c.r.Header.Get("Content-Type"))
	if kind != "multipart/form-data" {
		if len(bytes.TrimSpace(text)) == 0 {
			text = []byte("{}")
		}
		return text, "", nil
	}
	form := multipart.NewReader(bytes.NewReader(text), params["boundary"])
	for {
		part, err := form.NextPart()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, "", badRequest("failed_to_parse_json")
		}
		content, err := io.ReadAll(part)
		if err != nil {
			return nil, "", badRequest("failed_to_parse_json")
		}
		switch part.FormName() {
		case "file":
			file = content
		case "redirect":
			redirect = localPath(string(content))
		}
	}
	return file, redirect, nil
}

// localPath returns to if it is a path on this server, and "" otherwise, which prevents open
// redirects. Browsers treat a backslash as a slash and skip control characters.
func localPath(to string) string {
	odd := func(r rune) bool { return r == '\\' || r < ' ' }
	if strings.HasPrefix(to, "/") && !strings.HasPrefix(to, "//") && !strings.ContainsFunc(to, odd) {
		return to
	}
	return ""
}

// importError converts an import failure to an API error. It uses RabbitMQ's text where there is one
// (management-api §13.2); amqpd's own texts name the failing item.
func importError(err error) error {
	if at := (*textfile.PlaceError)(nil); errors.As(err, &at) {
		return badRequest("failed_to_parse_json: %v", at)
	}
	if errors.Is(err, meta.ErrNotJSON) {
		return badRequest("failed_to_parse_json")
	}
	var at *meta.ImportError
	if !errors.As(err, &at) {
		return err
	}
	if missing := (*meta.Error)(nil); errors.As(at.Err, &missing) && missing.Kind == "vhost" && errors.Is(missing, meta.ErrNotFound) {
		return badValue("no_such_vhost", missing.Name)
	}
	if bad := (*policy.InvalidError)(nil); errors.As(at.Err, &bad) {
		return badRequest("%s", validationFailed(bad.Faults)+fmt.Sprintf(" (%s)", at.Object))
	}
	if at.LacksVhost() {
		return badRequest("%s. If the file is the export of one virtual host, choose the virtual host to import it into.", at.Error())
	}
	return badRequest("%s", at.Error())
}
