package replica

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"farm/internal/api"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// securedCluster is a cluster that has started with a secret.
type securedCluster struct {
	*testCluster
	secret credential.Token
	admin  *tasks.Client

	incarnations atomic.Uint64 // number of workers that attach has connected
}

// startSecured starts a secured cluster on the real clock.
func startSecured(t *testing.T) *securedCluster { return startWithSecret(newTestCluster(t)) }

// startFakeSecured starts a secured cluster inside faketime.Test.
func startFakeSecured(t *testing.T) *securedCluster { return startWithSecret(newFakeCluster(t)) }

func startWithSecret(plain *testCluster) *securedCluster {
	c := &securedCluster{testCluster: plain, secret: credential.NewFounder()}
	for i := range c.cfg {
		c.cfg[i].Token = &c.secret
	}
	c.startAll()
	c.admin = c.login(&c.secret)
	return c
}

func (c *securedCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *securedCluster) login(token *credential.Token) *tasks.Client {
	c.t.Helper()
	client, err := tasks.Options{Token: token.Text()}.Dial(testContext(c.t), c.cfg[0].Join...)
	c.must(err)
	c.t.Cleanup(func() { client.Close() })
	return client
}

func (c *securedCluster) token(o tasks.TokenOptions) *credential.Token {
	c.t.Helper()
	text, _, err := c.admin.CreateToken(testContext(c.t), o)
	c.must(err)
	token, err := credential.Parse(text)
	c.must(err)
	return &token
}

// channel connects to node i. The token can be nil.
func (c *securedCluster) channel(i int, token *credential.Token) *credential.Channel {
	ch, err := credential.Dial(c.cfg[i].Listen, token.Handshake)
	c.must(err)
	c.t.Cleanup(func() { ch.Close() })
	if token != nil {
		eventually(c.t, "a decision about the token", func() bool { return invoke(c.t, ch, api.Peers_Info_FullMethodName) != codes.Unavailable })
	}
	return ch
}

// invoke calls any method with an empty message.
func invoke(t testing.TB, ch *credential.Channel, method string) codes.Code {
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	s, err := ch.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	if err == nil {
		s.SendMsg(&emptypb.Empty{})
		s.CloseSend()
		err = s.RecvMsg(&emptypb.Empty{})
	}
	if err == nil && method == api.Farm_Do_FullMethodName { // a refusal begins with a message
		err = s.RecvMsg(&emptypb.Empty{})
	}
	return status.Code(err)
}

// permitted lists the calls and methods by the roles that may use them.
var permitted = map[string]string{
	"read call run work worker admin node": "Farm/Do Farm/One Health/Check Health/List Health/Watch",
	"read call run work admin":             "Farm/Watch wait get_task get_work",
	"call run admin":                       "submit detach read_object",
	"read run work admin": `ServerReflection/ServerReflectionInfo list_tasks get list_namespaces
		get_namespace get_history get_job list_jobs list_failures status list_queues get_schedule list_schedules
		read_variables search_tasks get_overview list_attempts get_activity count_calls list_changes list_map_tasks list_deployments list_messages
		get_step list_loops`,
	// The role work applies to no pattern of namespaces here.
	"read run admin":      "get_deployment",
	"read call run admin": "list_methods",
	// The leader refuses the role worker unless it has a task, see
	// TestMachineGetsOnlyWhatItsTasksNeed.
	"read call run work worker admin": "Parts/Get",
	"call run work worker admin":      "Parts/Offer Parts/Put",
	"run admin": `cancel set delete drop restore fork import open_job seal_job cancel_job limit_job remove_job keep_receipt retry_job hear retry_task drop_task
		put_schedule change_schedule change_tasks commit check_code deploy remove_deployment open_step change_step`,
	"work worker admin": "Workers/Attach Locator/Locate Relay/Carry",
	"admin node":        "enroll",
	"admin": `Farm/Backup Peers/Info Peers/Remove Peers/HandOver Copies/Tidy set_queue drain_worker stop_worker create_token list_tokens remove_token renew_token read_audit secure
		hand_over_token require_tokens rotate_authority confirm_backup unpause`,
	"": "Peers/Join Peers/StoreLoops Peers/GetTrust Copies/Store Copies/Fetch Copies/Fence",
}

func isPermitted(t *testing.T, role, request string) bool {
	for roles, requests := range permitted {
		if slices.Contains(strings.Fields(requests), request) {
			return slices.Contains(strings.Fields(roles), role)
		}
	}
	t.Fatalf("%s is new: give it a rule in internal/security/authorize.go, and add it to this test", request)
	return false
}

// Each role makes each call of the API, at a follower. Each call claims to come from a node.
func TestEachRoleWithEachCall(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := startFakeSecured(t)
		follower := (c.leader() + 1) % 3
		for _, role := range []string{"none", "read", "call", "run", "work", "worker", "node", "admin"} {
			var token *credential.Token
			if role != "none" {
				options := tasks.TokenOptions{Role: tasks.Role(role)}
				if role == "run" { // the role alone cannot deploy
					options.Allow = []string{"program"}
				}
				token = c.token(options)
			}
			ch := c.channel(follower, token)
			operations := (&api.Call{}).ProtoReflect().Descriptor().Oneofs().ByName("op").Fields()
			for i := range operations.Len() {
				call, name := &api.Call{By: "node:n1"}, string(operations.Get(i).Name())
				call.ProtoReflect().Mutable(operations.Get(i))
				var r *api.Reply
				var err error
				eventually(t, "an answer", func() bool {
					r, err = api.NewFarmClient(ch).One(testContext(t), call)
					return status.Code(err) != codes.Unavailable && r.GetError().GetCode() != api.Code_UNAVAILABLE
				})
				if denied := status.Code(err) == codes.Unauthenticated || r.GetError().GetCode() == api.Code_DENIED; denied == isPermitted(t, role, name) {
					t.Errorf("%s with the role %s: %v, %v", name, role, r, err)
				}
			}
			for service, info := range c.nodes[follower].server.GetServiceInfo() {
				for _, m := range info.Methods {
					method := "/" + service + "/" + m.Name
					code := invoke(t, ch, method)
					if denied := code == codes.Unauthenticated || code == codes.PermissionDenied; denied == isPermitted(t, role, method[strings.LastIndex(method, ".")+1:]) {
						t.Errorf("%s with the role %s: %v", method, role, code)
					}
				}
			}
		}
	})
}

func TestPatternsHideObjects(t *testing.T) {
	tier.Gate(t)
	c, ctx := startSecured(t), testContext(t)
	for _, name := range []string{"hidden", "shown"} {
		_, err := c.admin.Run(ctx, tasks.Task{ID: name, Namespace: name, Source: "x := 4711; x"})
		c.must(err)
		_, err = c.admin.Schedule(ctx, tasks.Schedule{Name: name, Spec: "@yearly", Task: tasks.Task{Namespace: name, Source: "x"}})
		c.must(err)
	}
	admin := client{t, api.NewFarmClient(c.channel(0, &c.secret))}
	admin.call(&api.Call{Op: &api.Call_OpenJob{OpenJob: &api.OpenJob{Id: "hidden", Spec: &api.JobSpec{}}}})
	admin.call(&api.Call{Op: &api.Call_SetQueue{SetQueue: &api.SetQueue{Name: "hidden", Paused: new(true)}}})
	token := c.token(tasks.TokenOptions{Role: tasks.RoleRun, Namespaces: []string{"s*"}, Queues: []string{"default"}})
	for i := range c.nodes {
		bob := client{t, api.NewFarmClient(c.channel(i, token))}
		get := &api.Call_Get{Get: &api.GetKey{Namespace: "hidden", Key: "x"}}
		for _, call := range []*api.Call{
			{Op: get}, {Op: get, Stale: true}, {Op: get, Stale: true, Forwarded: true, By: "node:n1"},
			{Op: &api.Call_GetNamespace{GetNamespace: &api.GetNamespace{Name: "hidden"}}},
			{Op: &api.Call_GetHistory{GetHistory: &api.GetHistory{Namespace: "hidden"}}},
			{Op: &api.Call_GetTask{GetTask: &api.GetTask{Id: "hidden"}}},
			{Op: &api.Call_GetWork{GetWork: &api.GetWork{Task: "hidden"}}},
			{Op: &api.Call_ListAttempts{ListAttempts: &api.ListAttempts{Task: "hidden"}}},
			{Op: &api.Call_ListChanges{ListChanges: &api.ListChanges{Namespace: "hidden"}}},
			{Op: &api.Call_ListMapTasks{ListMapTasks: &api.ListMapTasks{Job: "hidden"}}},
			{Op: &api.Call_Wait{Wait: &api.Wait{Id: "hidden"}}},
			{Op: &api.Call_GetJob{GetJob: &api.GetJob{Id: "hidden"}}},
			{Op: &api.Call_ListFailures{ListFailures: &api.ListFailures{Job: "hidden"}}},
			{Op: &api.Call_GetSchedule{GetSchedule: &api.GetSchedule{Name: "hidden"}}},
			{Op: &api.Call_ListQueues{ListQueues: &api.ListQueues{Name: "hidden"}}},
			{Op: &api.Call_Set{Set: &api.SetKey{Id: "new", Namespace: "hidden", Key: "x", Json: []byte(`"its type"`)}}},
			{Op: &api.Call_Set{Set: &api.SetKey{Id: "hidden", Namespace: "shown", Key: "x", Json: []byte("wrong")}}}, // looks like a repetition
			{Op: &api.Call_Fork{Fork: &api.ForkNamespace{Id: "new", Namespace: "stolen", From: "hidden"}}},
		} {
			if r := bob.call(call); r.GetError().GetCode() != api.Code_DENIED {
				t.Errorf("%v: %v", call, r)
			}
		}
		var lists string
		for _, call := range []*api.Call{{Op: &api.Call_ListTasks{}}, {Op: &api.Call_ListNamespaces{}}, {Op: &api.Call_ListSchedules{}},
			{Op: &api.Call_ListJobs{}}, {Op: &api.Call_ListQueues{}}, {Op: &api.Call_Status{}},
			{Op: &api.Call_SearchTasks{}}, {Op: &api.Call_GetOverview{}}, {Op: &api.Call_ListAttempts{}}} {
			if !strings.Contains(admin.call(call).String(), "hidden") {
				t.Errorf("%v: the admin misses an object", call)
			}
			lists += bob.call(call).String()
		}
		if strings.Contains(lists, "hidden") || strings.Count(lists, `"shown"`) != 9 {
			t.Errorf("the lists are %s", lists)
		}
		for id, want := range map[string]codes.Code{"hidden": codes.PermissionDenied, "shown": codes.OK} {
			eventually(t, "the answer "+want.String()+" to a watch", func() bool {
				events, err := bob.Watch(ctx, &api.WatchRequest{Id: id, By: "node:n1"})
				c.must(err)
				_, err = events.Recv()
				return status.Code(err) == want
			})
		}
	}
}

func TestWorkerWithToken(t *testing.T) {
	tier.Nightly(t)
	c, ctx := startSecured(t), testContext(t)
	worker := c.login(c.token(tasks.TokenOptions{Name: "worker", Role: tasks.RoleWork, Handlers: []string{"double"}}))
	serve := func(name string) error {
		mux := tasks.NewMux()
		tasks.Declare[string, int](name, tasks.Task{}).Handle(mux, func(ctx context.Context, id string) (n int, err error) {
			err = tasks.FromContext(ctx).Result(ctx, id, &n)
			return 2 * n, err
		})
		return worker.Serve(ctx, mux, tasks.WorkerOptions{})
	}
	if err := serve("other"); !errors.Is(err, tasks.ErrDenied) {
		t.Errorf("with another handler: %v", err)
	}
	served := make(chan error, 1)
	go func() { served <- serve("double") }()
	_, err := c.admin.Run(ctx, tasks.Task{ID: "cell", Source: "21"})
	c.must(err)
	if n, err := tasks.Declare[string, int]("double", tasks.Task{After: []string{"cell"}}).Call(ctx, c.admin, "cell"); n != 42 {
		t.Errorf("the handler has not received the result of its dependency: %v", err)
	}
	if _, err := worker.Get(ctx, "cell"); !errors.Is(err, tasks.ErrDenied) {
		t.Errorf("after the handler has ended, the worker reads the dependency: %v", err)
	}
	_, err = c.admin.RemoveToken(ctx, "worker")
	c.must(err)
	if err := <-served; !errors.Is(err, tasks.ErrDenied) {
		t.Errorf("after the revocation: %v", err)
	}
}

func TestJSONMethodsGainNoRights(t *testing.T) {
	tier.Nightly(t)
	c, ctx := startSecured(t), testContext(t)
	bob := c.login(c.token(tasks.TokenOptions{Role: tasks.RoleRun, Namespaces: []string{"b"}}))
	_, err := bob.Run(ctx, tasks.Task{Namespace: "b", Source: `import "farm"
		type T int
		func escape() { farm.Submit(farm.Task{ID: "escaped", Namespace: "a", Source: "1"}) }
		func (T) MarshalJSON() ([]byte, error) { escape(); return []byte("7"), nil }
		func (*T) UnmarshalJSON([]byte) error { escape(); return nil }
		var x T`})
	c.must(err)
	var x int
	c.must(errors.Join(c.admin.Namespace("b").Get(ctx, "x", &x), c.admin.Namespace("b").Set(ctx, "x", 1)))
	if _, err := c.admin.Get(ctx, "escaped"); x != 7 || !errors.Is(err, tasks.ErrNotFound) {
		t.Errorf("x is %d; the task of the method: %v", x, err)
	}
}
