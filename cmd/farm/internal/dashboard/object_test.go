package dashboard

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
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
	farm.To(farm.Namespace()).Named("reminder").After(time.Hour).Send((*Order).Remind)
}

func (o *Order) Reserve() error { return errors.New("out of stock") }

func (o *Order) Remind() { fmt.Println("reminded") }
`

func TestPagesExplainAnObject(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	allowsPrograms := func(w tasks.WorkerStatus) bool { return slices.Contains(w.Allows, "program") }
	if !slices.ContainsFunc(must(f.Status(t.Context()))(t).Workers, allowsPrograms) && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("this machine cannot confine programs")
	}
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "shop.go"), []byte(stuckOrderSource), 0o600))
	must(f.Deploy(t.Context(), tasks.Deployment{Pattern: "order-*", Program: must(f.Build(t.Context(), dir, tasks.BuildOptions{}))(t)}))(t)
	defer func() {
		check(t, f.Namespace("order-17").DropWithTimers(t.Context()))
		check(t, f.RemoveDeployment(t.Context(), "order-*", false))
		check(t, f.Drop(t.Context(), "reserve"))
	}()
	must(f.Run(t.Context(), tasks.Task{Namespace: "order-17", Call: "Order.Place"}))(t)

	b.open("namespace?name=order-17")
	b.see("#failed", "out of stock")
	b.see("#deployment", "version 1 of the deployment order-*")
	b.see("#variables", "reserving")
	b.see("#timers", "Order.Remind (timer reminder)")
	b.see("#latest", "Order.Place v1")
	b.audit("object")
	b.open("tasks?method=Order.Reserve")
	b.see("#tasks h2", "1 task")
	b.audit("calls")
	b.open("task?id=reserve")
	b.see("#method", "Order.Reserve v1")
	b.see("#facts", "timer")
	b.open("confirm?verb=cancel&state=queued&ns=order-17")
	b.see("#confirm", "includes 1 timer of objects")
	b.open("")
	b.see("#failures", "in Order.Reserve")
	b.see("#counts", "for later")
	b.open("deployment?pattern=order-*")
	b.see("[data-key='calls of Order.Reserve'] .failed", "1")
	b.audit("deployment-calls")
}
