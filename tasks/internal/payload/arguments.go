package payload

import (
	"bytes"
	"context"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

// Arguments returns the parcel for the encoded arguments of a method.
func Arguments(encoded [][]byte) (*Parcel, error) {
	b, err := proto.Marshal(&api.Work{Encoded: encoded})
	if err != nil {
		return nil, err
	}
	p := &Parcel{what: "the arguments", Size: int64(len(b)), content: fileContent{bytes.NewReader(b), int64(len(b))}}
	return p, p.computeManifest(context.Background())
}

// StoredArguments returns the parcel for arguments that only the farm has. It returns nil for nil.
func StoredArguments(m *api.Manifest) *Parcel {
	if m == nil {
		return nil
	}
	return &Parcel{what: "the arguments", Size: int64(m.Size), Manifest: m}
}
