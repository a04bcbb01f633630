package member

import (
	"fmt"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// DecodeRequest reads the payload of a normal entry as etcd does when it applies it
// (server/etcdserver, applyEntryNormal). It returns nil for an empty payload and for a request to
// the v2 store; neither touches the key space. An error means that the effect on the key space is
// unknown, because the payload does not decode or has a field that etcd 3.5 to 3.7 do not know.
func DecodeRequest(b []byte) (*etcdserverpb.InternalRaftRequest, error) {
	// The question for v2 comes first, because some v2 requests also decode as a v3 request.
	if _, isV2 := decodeV2(b); isV2 || len(b) == 0 {
		return nil, nil
	}
	r := new(etcdserverpb.InternalRaftRequest)
	if proto.Unmarshal(b, r) != nil {
		r.Reset()
		if err := mergeLeniently(b, r.ProtoReflect()); err != nil {
			return nil, fmt.Errorf("a request that does not decode: %w", err)
		}
	}
	if err := unknownFields(r); err != nil {
		return nil, err
	}
	return r, nil
}

// mergeLeniently accepts what the protobuf library of etcd 3.5 and 3.6 accepts, and that of 3.7
// does not: a string that is not UTF-8, such as a user's name, and any depth of nesting.
func mergeLeniently(b []byte, m protoreflect.Message) error {
	fields, err := splitFields(b)
	if err != nil {
		return err
	}
	for _, f := range fields {
		if err := mergeField(f, m); err != nil {
			return err
		}
	}
	return nil
}

func mergeField(f field, m protoreflect.Message) error {
	d := m.Descriptor().Fields().ByNumber(f.number)
	isDelimited := d != nil && f.wireType == protowire.BytesType
	isString := isDelimited && d.Kind() == protoreflect.StringKind
	isMessage := isDelimited && d.Kind() == protoreflect.MessageKind
	switch {
	case isString && d.IsList():
		m.Mutable(d).List().Append(protoreflect.ValueOfString(string(f.content)))
	case isString:
		m.Set(d, protoreflect.ValueOfString(string(f.content)))
	case isMessage && d.IsList():
		return mergeLeniently(f.content, m.Mutable(d).List().AppendMutable().Message())
	case isMessage:
		return mergeLeniently(f.content, m.Mutable(d).Message())
	default:
		return proto.UnmarshalOptions{Merge: true}.Unmarshal(f.encoded, m.Interface())
	}
	return nil
}

// unknownFields refuses fields that are not known, because a newer etcd may mean anything by them.
func unknownFields(m proto.Message) error {
	name := m.ProtoReflect().Descriptor().Name()
	fields, err := splitFields(m.ProtoReflect().GetUnknown())
	switch {
	case err != nil:
		return fmt.Errorf("%s does not decode: %w", name, err)
	case len(fields) > 0:
		return fmt.Errorf("%s has field %d, which this version does not know", name, fields[0].number)
	}
	return nil
}

// field is one field of an encoded message.
type field struct {
	number   protowire.Number
	wireType protowire.Type
	encoded  []byte // with its tag
	content  []byte // of a string or a message
}

func splitFields(b []byte) (fields []field, err error) {
	for len(b) > 0 {
		number, wireType, length := protowire.ConsumeField(b)
		if length < 0 {
			return nil, protowire.ParseError(length)
		}
		f := field{number: number, wireType: wireType, encoded: b[:length]}
		if wireType == protowire.BytesType {
			_, _, tagLength := protowire.ConsumeTag(b)
			f.content, _ = protowire.ConsumeBytes(b[tagLength:]) // ConsumeField has checked both
		}
		fields = append(fields, f)
		b = b[length:]
	}
	return fields, nil
}
