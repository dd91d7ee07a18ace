package values

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/chunk"
	"farm/internal/namespace"
)

func TestOnlyTheFirstChunkOfAVariableStaysInTheLog(t *testing.T) {
	var text strings.Builder
	for i := 0; text.Len() < 2*chunk.MaxLongBytes; i++ {
		fmt.Fprint(&text, i)
	}
	d, err := namespace.SetJSON(namespace.Items{}, "x", []byte(`"`+text.String()+`"`))
	if err != nil {
		t.Fatal(err)
	}
	for _, cutting := range []chunk.Cutting{chunk.Short, chunk.Long} {
		chunks := slices.Collect(cutting.Cut(d.Put["v/x"]))
		for i, b := range chunks[:len(chunks)-1] {
			if inLog := BelongsInLog(len(b), func() []byte { return b }); inLog != (i == 0) {
				t.Errorf("cutting %d, chunk %d: in the log is %v", cutting, i, inLog)
			}
		}
	}
}
