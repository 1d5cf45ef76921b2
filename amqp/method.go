package amqp

import "fmt"

// MethodID identifies a method. It is the first four bytes of a method frame's payload: the class ID
// in the upper half and the method ID in the lower half.
type MethodID uint32

// Class returns the class id, for instance 50 for queue.declare.
func (id MethodID) Class() uint16 { return uint16(id >> 16) }

// Method returns the method id within its class.
func (id MethodID) Method() uint16 { return uint16(id) }

// String returns the method's name, such as "queue.declare", or for an unknown method its two IDs,
// such as "50/99".
func (id MethodID) String() string {
	if name, ok := methodNames[id]; ok {
		return name
	}
	return fmt.Sprintf("%d/%d", id.Class(), id.Method())
}

// SplitMethod splits the payload of a method frame from [ParseFrame], which guarantees that the IDs
// are present. args points into payload.
func SplitMethod(payload []byte) (id MethodID, args []byte) {
	_ = payload[3]
	return MethodID(payload[0])<<24 | MethodID(payload[1])<<16 | MethodID(payload[2])<<8 | MethodID(payload[3]), payload[4:]
}
