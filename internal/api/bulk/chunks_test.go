package bulk

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
)

func TestChunksAreEncodedLikeOtherFields(t *testing.T) {
	parts := [][]byte{[]byte("a"), {}, bytes.Repeat([]byte("b"), 200)}
	newer := &api.PutParts{Parts: parts}
	newer.ProtoReflect().SetUnknown([]byte{15 << 3, 1})
	for _, m := range []proto.Message{&api.PutParts{}, &api.PutParts{Owner: "w", Parts: parts, Forwarded: true}, newer,
		&api.StoreCopies{Node: "n1", Parts: parts, Ticket: 7, Instance: "i"}, &api.PartsFound{Parts: parts}, &api.PartsFound{Error: &api.Error{Message: "no"}}} {
		pieces, err := MarshalChunks(m)
		got := m.ProtoReflect().New().Interface()
		if err != nil || proto.Unmarshal(bytes.Join(pieces, nil), got) != nil || !proto.Equal(got, m) {
			t.Errorf("%v became %v; %v", m, got, err)
		}
		whole, _ := proto.Marshal(m)
		for end := range len(whole) + 1 {
			want := m.ProtoReflect().New().Interface()
			wantErr, err := proto.Unmarshal(whole[:end], want), UnmarshalChunks(whole[:end], got)
			if (err == nil) != (wantErr == nil) || (err == nil && !proto.Equal(got, want)) {
				t.Errorf("%d bytes of %v became %v; %v, want %v", end, m, got, err, wantErr)
			}
		}
	}
}
