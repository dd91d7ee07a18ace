package problem

import (
	"strings"
	"testing"

	"farm/internal/api"
)

func TestHeldSlotsNeedIdleProcessors(t *testing.T) {
	for _, c := range []struct {
		millicpus, slots uint32
		remedy           string
	}{
		{millicpus: 20, remedy: "with --slots 100"},
		{millicpus: 20, slots: 7, remedy: "more than --slots 7"},
		{millicpus: 1900},
	} {
		worker := &api.WorkerInfo{Id: "w", Slots: 16, Offers: &api.Resources{Cpus: 2}, UsedMillicpus: c.millicpus}
		found := Find(Facts{Status: &api.Status{Workers: []*api.WorkerInfo{worker}},
			SlotOccupants: map[string][]SlotOccupant{"w": {{Deployment: "a-*", Slots: c.slots}}}})
		if len(found) != min(len(c.remedy), 1) {
			t.Errorf("%+v: the problems are %v", c, found)
		} else if c.remedy != "" && !strings.Contains(found[0].Remedy, c.remedy) {
			t.Errorf("%+v: the remedy is %s", c, found[0].Remedy)
		}
	}
}

func TestShortageReplacesTheAdviceForMoreSlots(t *testing.T) {
	for method, remedy := range map[string]string{"Agent.Read": "--memory", "": "ulimit -n"} {
		short := []*api.SlotShortage{{Deployment: "a-*", Method: method, CallBytes: 200 << 20}}
		found := Find(Facts{
			Status:        &api.Status{Workers: []*api.WorkerInfo{{Id: "v", Slots: 2}, {Id: "w", Slots: 2}}},
			SlotOccupants: map[string][]SlotOccupant{"w": {{Deployment: "a-*", Slots: 100}}},
			Shortages:     map[string][]*api.SlotShortage{"v": short, "w": short},
		})
		if len(found) != 1 || !strings.Contains(found[0].Message, remedy) || !strings.Contains(found[0].Message, method) {
			t.Errorf("%q: the problems are %v", method, found)
		}
	}
}
