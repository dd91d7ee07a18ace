package main

import (
	"os"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

const stuckOrderSource = `package shop

import (
	"errors"
	"fmt"
	"time"

	"farm"
)

type Order struct{ Status string }

func (o *Order) Place() {
	fmt.Println("placed")
	o.Status = "reserving"
	farm.To("order-stock").With(farm.Task{ID: "reserve", Delay: -time.Second}).Send("Order.Reserve")
	farm.To(farm.Namespace()).With(farm.Task{ID: "remind", Delay: time.Hour}).Send("Order.Remind")
}

func (o *Order) Reserve() error { return errors.New("out of stock") }

func (o *Order) Ask() {
	farm.To("order-stock").Reply((*Order).Told).Send((*Order).Reserve)
	farm.To(farm.Namespace()).Named("expiry").After(time.Hour).Send((*Order).Remind)
}

func (o *Order) Told(farm.Reply[struct{}]) {}

func (o *Order) Remind() { fmt.Println("reminded") }
`

func TestToolsExplainAnObject(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	f := deployFolder{t, t.TempDir()}
	startFarm(t, f.dir)
	if !strings.Contains(f.expect("worker list -o {{.allows}}", 0).out, "program") && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("this machine cannot confine programs")
	}
	prints := func(line, want string) {
		t.Helper()
		if got := f.expect(line, 0).out; got != want {
			t.Errorf("%s prints %q, want %q", line, got, want)
		}
	}
	writeTree(t, f.dir, map[string]string{"go.mod": "module shop\n\ngo 1.26.0\n", "shop/shop.go": stuckOrderSource})
	f.expect("deploy --ns order-* shop", 0)
	f.expect("submit --ns order-17 --call Order.Place", 0)
	f.expect("task wait reserve", exitFailed, "out of stock")
	f.expect("submit --ns order-17 --call Order.Remind", 0)

	shown := f.expect("ns show order-17", 0, `"reserving"`, "remind  Order.Remind", "Order.Place v1", "Order.Reserve v1 in order-stock", "out of stock")
	if !strings.Contains(shown.out, "out of stock") {
		t.Errorf("standard output lacks the failed message: %q", shown.out)
	}
	f.expect("task list --state failed", 0, "out of stock\tOrder.Reserve v1\tno-namespace\n")
	f.expect("ns show order-stock", exitFailed, "out of stock")
	prints("ns show -o {{.activity.timer_count}} order-17", "1\n")
	prints("task list --method Order.Reserve -o {{.id}}:{{.method}}:{{.deployment_version}}", "reserve:Order.Reserve:1\n")
	f.expect("task list --method Reserve", exitUsage, "with its type")
	prints("logs --ns order-*", "placed\nreminded\n")
	prints("logs --ns order-17 --limit 1", "reminded\n")
	f.expect("logs order-17", exitFailed, "farm logs --ns order-17")

	const timer = "1 timer: remind (Order.Remind)"
	f.expect("backup saved", 0)
	for _, line := range []string{"ns fork order-17 order-18,order-19", "ns restore --version 1 order-17", "ns export order-17 x.farm"} {
		f.expect(line, 0, timer)
	}
	f.expect("submit --ns order-17 --id asked --delay 1h --detach --call Order.Remind", 0)
	f.expect("ns remove order-17", exitRefused, "1 timer: asked", "farm ns remove --cancel order-17")
	f.expect("ns remove --cancel order-17", 0, "has cancelled 2 timers")
	prints("task list --state queued", "")
	f.expect("ns import order-17 x.farm", 0, "order-17 has no timer")
	f.expect("ns remove order-17", 0)
	f.expect("restore --ns order-17 saved", 0)
	prints("task list --state queued -o {{.id}}", "remind\n")
	f.expect("ns remove order-17", 0)

	f.expect("call --messages order-20 Order.Ask", 0)
	if out := f.expect("ns show order-20", 0, "Order.Remind (timer expiry)").out; strings.Contains(out, "failed") {
		t.Errorf("a request with a reply counts as a failed message: %s", out)
	}
	f.expect("ns remove order-20", 0)
	prints("task list --state queued", "")
}
