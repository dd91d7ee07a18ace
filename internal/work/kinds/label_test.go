package kinds

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestLabels(t *testing.T) {
	got, err := ParseLabels([]string{"gpu=1", "zone=eu/west-1", "k=a=b"})
	want := map[string]string{"gpu": "1", "zone": "eu/west-1", "k": "a=b"}
	if err != nil || !maps.Equal(got, want) {
		t.Fatalf("%v, %v", got, err)
	}
	things := LabelCapabilities(got)
	if !slices.Equal(things, []string{"label:gpu=1", "label:k=a=b", "label:zone=eu/west-1"}) {
		t.Errorf("%q", things)
	}
	labels, handlers := SplitCapabilities(append([]string{"handler:resize"}, things...))
	if !maps.Equal(labels, want) || !slices.Equal(handlers, []string{"resize"}) {
		t.Errorf("%v %v", labels, handlers)
	}
	if texts := FormatLabels(labels); !slices.Equal(texts, []string{"gpu=1", "k=a=b", "zone=eu/west-1"}) {
		t.Errorf("%q", texts)
	}
	for _, bad := range [][]string{{"gpu"}, {"=1"}, {"gpu="}, {"a b=1"}, {"a=b c"}, {"a=1,b=2"}, {"a=1", "a=2"}, {"a=" + strings.Repeat("x", MaxLabelValue+1)}, {strings.Repeat("x", MaxLabelKey+1) + "=1"}, {"a=b\n"}} {
		if x, err := ParseLabels(bad); err == nil {
			t.Errorf("%q is %v", bad, x)
		}
	}
}
