package protocol

// SizeQuota is the part of a Conn for the limit on its virtual host's stored bytes.
type SizeQuota interface {
	// LimitsSize reports whether there is a limit now. The other methods need one.
	LimitsSize() bool
	// Expect describes the message that the next [Conn.Admit] is for, so that one which makes room can pass a full
	// virtual host. The codec must be a [Readmitter].
	Expect(Upcoming)
	// AdmitWill returns an error if there is no room for a message of size bytes that the client leaves for later.
	AdmitWill(size int) error
}

// Upcoming is what a codec knows of a message before it publishes it. The broker keeps none of its bytes.
type Upcoming struct {
	Exchange, RoutingKey []byte
	Header               []byte // the content header, which may be malformed, or nil
	BodySize             int
	Unretains            bool // it deletes a retained message
}

// SizeQuotaOf returns c as a SizeQuota if it has a limit, and otherwise nil.
func SizeQuotaOf(c Conn) SizeQuota {
	if c.LimitsSize() {
		return c
	}
	return nil
}
