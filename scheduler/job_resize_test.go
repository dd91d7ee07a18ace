package scheduler

import (
	"reflect"
	"testing"

	"farm/internal/base/wire"
)

func TestResizedReplaceSurvivesTheLog(t *testing.T) {
	for _, c := range []*Replace{{CPUs: 2}, {Memory: 1 << 30}, {}} {
		c.Job, c.Round, c.Task, c.Items = "j", 1, "t", []Replacement{{"j/1", []byte("x")}}
		b := c.AppendTo(nil)
		again, err := DecodeCommand(wire.NewReader(b))
		if err != nil || !reflect.DeepEqual(again, c) || (b[0] == cmdReplace) == c.resizes() {
			t.Errorf("%+v has the type %d, and becomes %+v, %v", c, b[0], again, err)
		}
	}
}
