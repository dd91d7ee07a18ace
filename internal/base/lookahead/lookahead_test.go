package lookahead

import (
	"strings"
	"testing"
)

func TestAllYieldsEachElementOnceAfterAnyPeek(t *testing.T) {
	const elements = "abc"
	for peeked := 1; peeked <= len(elements)+1; peeked++ {
		source := strings.NewReader(elements)
		s := Of(func(yield func([]byte, error) bool) {
			buffer := make([]byte, 1) // a source can use its memory again
			for n, _ := source.Read(buffer); n > 0 && yield(buffer, nil); {
				n, _ = source.Read(buffer)
			}
		})
		for range 2 {
			count := 0
			s.Peek(func([]byte, error) bool { count++; return count < peeked })
		}
		if want := max(len(elements)-peeked, 0); source.Len() != want {
			t.Errorf("%d elements are unread after a peek at %d; want %d", source.Len(), peeked, want)
		}
		var got []byte
		for element := range s.All {
			got = append(got, element...)
		}
		if string(got) != elements {
			t.Errorf("after a peek at %d: %q", peeked, got)
		}
	}
}
