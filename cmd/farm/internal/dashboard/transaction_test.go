package dashboard

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func (f *sampleFarm) exec(t *testing.T, namespace, source string) {
	t.Helper()
	must(f.Run(t.Context(), tasks.Task{Namespace: namespace, Source: source}))(t)
}

// expect checks that a page has some texts.
func (u *httpUser) expect(path string, texts ...string) {
	u.t.Helper()
	_, page := u.get(path)
	for _, want := range texts {
		if !strings.Contains(page, want) {
			u.t.Errorf("%s lacks %q: %s", path, want, page)
		}
	}
}

func TestCellThatWaits(t *testing.T) {
	tier.Nightly(t)
	b, f := newTab(t)
	tenant, owner := tasks.NewID(), tasks.NewID()
	f.exec(t, tenant, "Money := 20")
	f.exec(t, owner, "var Rent int\nfunc Thank(text string) {}")
	b.open("namespace?name=" + tenant)
	b.runCell(fmt.Sprintf(`import ("farm"; owner "ns/%s")
farm.Wait(Money >= 100)
Money -= 100
owner.Rent += 100
farm.Send(%[1]q, "Thank", "for the flat")`, owner))
	b.see("#notebook", "waits for a change of namespace")
	b.until("$('#source').value == ''")
	id := b.eval("$('#notebook [data-state=queued]').dataset.key")
	b.audit("blocked-cell")
	u := f.signIn(t, f.nodes.Token())
	u.expect("task?id="+id, "waits in <code>farm.Wait</code>")
	b.runCell("Money += 85")
	b.see("[data-key="+id+"]", "succeeded")

	b.open("task?id=" + id)
	b.see("#timeline .blocked", "farm.Wait")
	b.see("#imports a", owner)
	b.see("#rerun a", tenant)
	b.see("#version li:first-child", "changed Money")
	b.see("#version li:last-child", "changed Rent")
	b.audit("transaction")
	u.expect("task?id="+id+"/1", "message Thank", "for the flat")
}

func TestWaitingCellsDoNotHideNewOnes(t *testing.T) {
	tier.Nightly(t)
	f, name := sharedFarm(t), tasks.NewID()
	for range notebookTasks {
		cell := must(f.Submit(t.Context(), tasks.Task{Namespace: name, Source: `import "farm"; farm.Wait(false)`}))(t)
		defer f.Cancel(t.Context(), cell.ID)
	}
	f.exec(t, name, "111111 * 3")
	f.signIn(t, f.nodes.Token()).expect("namespace?name="+name, "333333", "farm.Wait(false)")
}

func TestConflictInALargeTransaction(t *testing.T) {
	tier.Nightly(t)
	f, id := sharedFarm(t), tasks.NewID()
	var names []string
	for i := range maxNamespaces + 1 {
		names = append(names, fmt.Sprintf("%s-%02d", id, i))
		check(t, f.Namespace(names[i]).Set(t.Context(), "N", 0))
	}
	interfere := sync.OnceValue(func() error { return f.Namespace(names[0]).Set(t.Context(), "N", 7) })
	mux := tasks.NewMux()
	tasks.Declare[int, struct{}]("count", tasks.Task{}).Handle(mux, func(ctx context.Context, _ int) (_ struct{}, err error) {
		tx := tasks.FromContext(ctx).Tx(ctx)
		for _, name := range names {
			var n int
			err = errors.Join(err, tx.Namespace(name).Get("N", &n))
			err = errors.Join(err, tx.Namespace(name).Set("N", n+1))
		}
		return struct{}{}, errors.Join(err, interfere())
	})
	go f.Serve(t.Context(), mux, tasks.WorkerOptions{Slots: 1})
	must(must(tasks.Declare[int, any]("count", tasks.Task{}).With(tasks.Task{ID: id, Queue: id}).Submit(t.Context(), f.Client, 0))(t).Wait(t.Context()))(t)
	u := f.signIn(t, f.nodes.Token())
	u.expect("task?id="+id, "Attempt 1: rerun", "namespace "+names[0]+" had changed", "<code>N</code>", "Not examined: 1 further import.")
	u.expect("stream?queue="+id, `<rect class="void"`, "blocked or rerun")
}
