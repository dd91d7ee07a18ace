package scheduler

import (
	"fmt"
	"testing"
)

func TestOrdersAreBounded(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{Level: ReturningWorkers})
	for i := range maxOrders + 1 {
		name := fmt.Sprint("w", i)
		s.Advance(int64(i))
		s.Step(&WorkerUp{Worker: name, Incarnation: 1, Slots: 1})
		s.Step(&OrderWorker{Worker: name, Order: OrderDrain})
		if i > 0 {
			s.Step(&WorkerLost{Worker: name, Incarnation: 1})
		}
	}
	orders := mustLoad(s.settled()).workers.orders
	if len(orders) != maxOrders || !orders["w0"].drained || orders["w1"].drained {
		t.Errorf("there are %d orders; the present worker has %+v, and the oldest absent one %+v", len(orders), orders["w0"], orders["w1"])
	}
}

func TestWorkerOfNodeCannotBeStopped(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&RaiseLevel{Level: ReturningWorkers})
	s.Step(&WorkerUp{Worker: "n1", Node: "n1", Incarnation: 1, Slots: 1})
	if r := s.Step(&OrderWorker{Worker: "n1", Order: OrderStop}); r.Code != Conflict || s.Worker("n1") == nil {
		t.Errorf("%+v", r)
	}
}
