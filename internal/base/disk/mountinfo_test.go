package disk

import (
	"reflect"
	"slices"
	"testing"
)

func TestParse(t *testing.T) {
	const text = `36 35 98:0 /a\040b /mnt/c\134d rw,noatime master:1 shared:2 - ext3 /dev/root rw,errors=continue
malformed
37 35 0:52 / /tmp rw - tmpfs  rw
`
	want := []Mount{{"98:0", "/a b", `/mnt/c\d`, "ext3", []string{"rw", "errors=continue"}}, {"0:52", "/", "/tmp", "tmpfs", []string{"rw"}}}
	if got := slices.Collect(ParseMounts(text)); !reflect.DeepEqual(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
