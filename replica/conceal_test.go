package replica

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"farm/internal/api"
	"farm/internal/credential"
	"farm/internal/testutil/tier"
	"farm/replica/apiconv"
	"farm/scheduler"
	"farm/tasks"
)

// tenantFarm is a farm of one node, with a token for the namespaces and handlers that begin with
// "own".
type tenantFarm struct {
	node   *Node
	admin  *tasks.Client
	tenant client
}

func startTenantFarm(t *testing.T, queues []string) *tenantFarm {
	ctx, secret := testContext(t), credential.NewFounder()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	n, err := Start(ctx, Config{ID: "n1", Data: t.TempDir(), Logger: testLogger(t), Slots: 2, Token: &secret})
	must(err)
	t.Cleanup(func() { stopNode(t, n) })
	admin, err := tasks.Options{Token: secret.Text()}.Dial(ctx, n.API())
	must(err)
	t.Cleanup(func() { admin.Close() })
	text, _, err := admin.CreateToken(ctx, tasks.TokenOptions{Role: tasks.RoleAdmin, Namespaces: []string{"own*"}, Handlers: []string{"own*"}, Queues: queues})
	must(err)
	token, err := credential.Parse(text)
	must(err)
	ch, err := credential.Dial(n.API(), token.Handshake)
	must(err)
	t.Cleanup(func() { ch.Close() })
	return &tenantFarm{n, admin, client{t, api.NewFarmClient(ch)}}
}

// fill creates the objects of a seed, and returns the IDs of the tasks. All names of foreign
// objects contain "foreign". They are left out unless withForeign is true.
func (f *tenantFarm) fill(t *testing.T, seed uint64, withForeign bool) (ids []string) {
	ctx, rnd := testContext(t), rand.New(rand.NewPCG(seed, 0))
	pick := func(list ...string) string { return list[rnd.IntN(len(list))] }
	for i := range 60 {
		side := pick("own", "foreign")
		x := tasks.Task{ID: fmt.Sprint(side, "-", i), Namespace: side + "-home", Queue: pick("default", "shared", side+"-queue"), Key: side + pick("-a", "-b"),
			Source: pick("1", `panic("`+side+`")`, `import lib "ns/`+side+`-lib"; lib.X`), Keep: time.Duration(rnd.IntN(2)) * time.Hour}
		kind, private := rnd.IntN(6), rnd.IntN(2) == 0
		if side == "foreign" && !withForeign {
			continue
		}
		if side == "foreign" && private {
			x.Namespace = ""
		}
		_, err := f.admin.Run(ctx, tasks.Task{ID: side + "-setup", Namespace: side + "-lib", Source: "X := 7"})
		if err != nil {
			t.Fatal(err)
		}
		switch kind {
		case 0, 1:
			if _, err = f.admin.Run(ctx, x); strings.HasPrefix(x.Source, "panic") && errors.As(err, new(*tasks.TaskError)) {
				err = nil
			}
		case 2:
			x.Delay = time.Hour
			_, err = f.admin.Submit(ctx, x)
		case 3:
			x.Namespace, x.Source, x.Handler = "", "", side+"-absent"
			_, err = f.admin.Submit(ctx, x)
		case 4: // only its import makes a schedule foreign
			_, err = f.admin.Schedule(ctx, tasks.Schedule{Name: x.ID, Spec: "0 0 29 2 *", Task: tasks.Task{Namespace: "own-home", Source: `import lib "ns/` + side + `-lib"; lib.X`}})
		case 5:
			f.serve(t, x.ID)
		}
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, x.ID)
	}
	return append(ids, "own-setup", "foreign-setup")
}

// serve starts a worker whose only handler has its name.
func (f *tenantFarm) serve(t *testing.T, name string) {
	mux, done := tasks.NewMux(), make(chan error)
	tasks.Declare[int, int](name, tasks.Task{}).Handle(mux, func(context.Context, int) (int, error) { return 0, nil })
	go func() { done <- f.admin.Serve(t.Context(), mux, tasks.WorkerOptions{Name: name}) }()
	t.Cleanup(func() { <-done })
	eventually(t, "a worker", func() bool { return f.node.dispatch.Attached()[name].Up })
}

// clearVarying removes the fields that differ between any two farms: times, positions in the log,
// nodes, the measured use of workers, and the IDs of tokens.
func clearVarying(m protoreflect.Message) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Kind() == protoreflect.Int64Kind, f.IsList() && f.Kind() == protoreflect.Uint32Kind,
			slices.Contains(strings.Fields("order epoch index by nodes cluster security term next used_millicpus"), string(f.Name())):
			m.Clear(f)
		case f.IsList() && f.Message() != nil:
			for i := range v.List().Len() {
				clearVarying(v.List().Get(i).Message())
			}
		case f.Message() != nil && !f.IsMap():
			clearVarying(v.Message())
		}
		return true
	})
}

// Two farms that differ only in foreign data give a token the same answers, and its lists have
// exactly the tasks and schedules that it can get by name.
func TestForeignDataMakesNoDifference(t *testing.T) {
	tier.Nightly(t)
	tier.NoRace(t, "the test repeats one path with many values")
	for seed, queues := range [][]string{{"*"}, {"default", "own*"}, {"*"}} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			alone, shared := startTenantFarm(t, queues), startTenantFarm(t, queues)
			alone.fill(t, uint64(seed), false)
			ids := shared.fill(t, uint64(seed), true)

			calls := []*api.Call{{Stale: true, Op: &api.Call_Status{}}, {Stale: true, Op: &api.Call_Status{Status: &api.GetStatus{Own: true}}},
				{Op: &api.Call_GetHistory{GetHistory: &api.GetHistory{Namespace: "own-home"}}}}
			for _, name := range []string{"default", "shared", "own-queue"} {
				calls = append(calls, &api.Call{Op: &api.Call_ListQueues{ListQueues: &api.ListQueues{Name: name}}})
			}
			for limit := range uint32(30) {
				calls = append(calls, &api.Call{Op: &api.Call_ListTasks{ListTasks: &api.ListTasks{Limit: limit}}})
			}
			operations := (&api.Call{}).ProtoReflect().Descriptor().Oneofs().ByName("op").Fields()
			for i := range operations.Len() {
				call := &api.Call{}
				call.ProtoReflect().Mutable(operations.Get(i))
				if isPermitted(t, "read", string(operations.Get(i).Name())) {
					calls = append(calls, call)
				}
			}
			for _, call := range calls {
				want, got := alone.tenant.call(call), shared.tenant.call(call)
				leaks := strings.Contains(got.String(), "foreign")
				clearVarying(want.ProtoReflect())
				clearVarying(got.ProtoReflect())
				if denied := api.Code_DENIED; leaks || !proto.Equal(got, want) && (got.GetError().GetCode() != denied || want.GetError().GetCode() != denied) {
					t.Errorf("%v:\n%v\nwithout foreign data:\n%v", call, got, want)
				}
			}

			ask := shared.tenant.call
			lists := ask(&api.Call{Op: &api.Call_SearchTasks{}}).String() + ask(&api.Call{Op: &api.Call_ListSchedules{}}).String()
			for _, id := range ids {
				shown := ask(&api.Call{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: id}}}).Error == nil ||
					ask(&api.Call{Op: &api.Call_GetSchedule{GetSchedule: &api.GetSchedule{Name: id}}}).Error == nil
				if listed := strings.Contains(lists, `"`+id+`"`); listed != shown {
					t.Errorf("%s: listed %t, shown %t", id, listed, shown)
				}
			}
			if len(queues) == 1 { // the token sees everything in the first farm, so it must get the scheduler's own counts
				var want []*api.Queue
				alone.node.store.FSM.View(func(s *scheduler.State) { want = apiconv.Queues(s, "") })
				if got := ask(&api.Call{Op: &api.Call_ListQueues{}}).GetQueues(); !proto.Equal(got, &api.QueueList{Queues: want}) {
					t.Errorf("the queues are\n%v, want\n%v", got, want)
				}
			}
		})
	}
}

func TestTokenChangesOnlyItsOwnQueues(t *testing.T) {
	tier.Nightly(t)
	f := startTenantFarm(t, []string{"*", "own*"})
	for name, allowed := range map[string]bool{"default": false, "shared": false, "own-queue": true} {
		r := f.tenant.call(&api.Call{Op: &api.Call_SetQueue{SetQueue: &api.SetQueue{Name: name, Paused: new(true)}}})
		q, err := f.admin.Queue(testContext(t), name)
		if err != nil || q.Paused != allowed || (r.GetError().GetCode() == api.Code_DENIED) == allowed {
			t.Errorf("%s: %v, then %+v, %v", name, r, q, err)
		}
	}
}
