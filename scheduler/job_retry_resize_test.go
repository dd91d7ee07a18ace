package scheduler

import (
	"reflect"
	"testing"

	"farm/internal/base/wire"
	"farm/scheduler/record"
)

func TestResizedReplaceSurvivesTheLog(t *testing.T) {
	for _, c := range []*record.Replace{{CPUs: 2}, {Memory: 1 << 30}, {}} {
		c.Job, c.Round, c.Task, c.Items = "j", 1, "t", []record.Replacement{{ID: "j/1", Body: []byte("x")}}
		b := c.AppendTo(nil)
		again, err := record.DecodeCommand(wire.NewReader(b))
		if err != nil || !reflect.DeepEqual(again, c) || (b[0] == record.CmdReplace) == c.Resizes() {
			t.Errorf("%+v has the type %d, and becomes %+v, %v", c, b[0], again, err)
		}
	}
}
