package connect

import (
	"strings"
	"testing"
)

func TestSplitAddrs(t *testing.T) {
	if got, err := SplitAddrs(" a:1, ,b:2"); err != nil || strings.Join(got, "|") != "a:1|b:2" {
		t.Errorf("%q, %v", got, err)
	}
	for _, bad := range []string{"", " , ", "host"} {
		if _, err := SplitAddrs(bad); err == nil {
			t.Errorf("%q is accepted", bad)
		}
	}
}
