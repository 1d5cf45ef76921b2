package amqp10

// PropertyCount is the number of fields of the properties section.
const PropertyCount = 13

// Overlay has values to set in encoded messages. The zero value sets none.
type Overlay struct {
	Annotations, Application Encoded         // maps whose keys are text
	Properties               map[int]Encoded // by the index of their field
}

// Append appends a message with the overlay's values, and without its delivery annotations, which are for one hop. All
// else keeps its bytes, and so does whatever cannot be decoded.
func (o *Overlay) Append(b, message []byte) []byte {
	for section := byte(SectionHeader); section <= SectionApplication; section++ {
		found, v, rest, ok := NextSection(message)
		if !ok || found != uint64(section) {
			v, rest = Value{}, message
		}
		switch {
		case section == SectionDeliveryAnnotations:
		case section == SectionAnnotations && o.Annotations != nil:
			b = appendMerged(AppendDescriptor(b, section), v, o.Annotations.Value())
		case section == SectionProperties && len(o.Properties) > 0:
			b = o.appendProperties(AppendDescriptor(b, section), v)
		case section == SectionApplication && o.Application != nil:
			b = appendMerged(AppendDescriptor(b, section), v, o.Application.Value())
		default:
			b = append(b, message[:len(message)-len(rest)]...)
		}
		message = rest
	}
	return append(b, message...)
}

func (o *Overlay) appendProperties(b []byte, old Value) []byte {
	b, at := Begin(b, CodeList)
	fields, _ := old.Elements()
	for i := range PropertyCount {
		_, field, ok := fields.NextEncoded()
		if set := o.Properties[i]; set != nil {
			field = set
		} else if !ok {
			field = []byte{CodeNull}
		}
		b = append(b, field...)
	}
	return End(b, at, PropertyCount)
}

// appendMerged appends a map with the entries of both. Those of set win.
func appendMerged(b []byte, old, set Value) []byte {
	b, at := Begin(b, CodeMap)
	count := 0
	for p := range old.Pairs() {
		if !p.Key.IsText() || set.Get(string(p.Key.Data)).Code == 0 {
			b, count = p.Append(b), count+2
		}
	}
	for p := range set.Pairs() {
		b, count = p.Append(b), count+2
	}
	return End(b, at, count)
}
