package replica

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"farm/internal/api"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/replica/internal/route"
	"farm/tasks"
)

// Answers that nobody takes fill only the share of their token, and give it back when their streams
// end.
func TestUnreadAnswersShareABudget(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		const size = 6 << 20
		c := startWithoutWork(newFakeCluster(t))
		c.must(c.admin.Namespace("n").Set(t.Context(), "v", strings.Repeat("x", size)))
		get := &api.Call{Op: &api.Call_Get{Get: &api.GetKey{Namespace: "n", Key: "v"}}}
		reader := func() api.FarmClient {
			token := c.token(tasks.TokenOptions{Role: tasks.RoleRead})
			ch, err := credential.Dial(c.cfg[0].Listen, token.Handshake, grpc.WithStaticStreamWindowSize(64<<10)) // gRPC takes no more by itself
			c.must(err)
			t.Cleanup(func() { ch.Close() })
			return api.NewFarmClient(ch)
		}
		codeOf := func(farm api.FarmClient) api.Code {
			r, err := farm.One(t.Context(), get, grpc.MaxCallRecvMsgSize(api.MaxMessage))
			c.must(err)
			synctest.Wait()
			return r.GetError().GetCode()
		}
		slow, other := reader(), reader()
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		for range route.MaxAnswerBytes/2/size + 1 {
			stream, err := slow.Do(ctx)
			c.must(err)
			c.must(stream.Send(&api.Calls{Calls: []*api.Call{get}}))
		}
		synctest.Wait()
		if code := codeOf(slow); code != api.Code_UNAVAILABLE {
			t.Errorf("beyond the share: %v", code)
		}
		if code := codeOf(other); code != 0 {
			t.Errorf("another token gets %v", code)
		}
		_, err := slow.One(t.Context(), &api.Call{Op: &api.Call_ListQueues{ListQueues: &api.ListQueues{}}})
		c.must(err)
		hangUp()
		synctest.Wait()
		if code := codeOf(slow); code != 0 {
			t.Errorf("after the end of the streams: %v", code)
		}
	})
}

// The open calls of a token that may only read count over all its streams.
func TestCallsOfReadersShareABudget(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startWithoutWork(newFakeCluster(t))
		h, err := c.admin.Submit(t.Context(), tasks.Task{Handler: "absent"})
		c.must(err)
		const perStream = 10_000
		waits := &api.Calls{}
		for range perStream {
			waits.Calls = append(waits.Calls, &api.Call{Op: &api.Call_Wait{Wait: &api.Wait{Id: h.ID}}})
		}
		token := c.token(tasks.TokenOptions{Role: tasks.RoleRead})
		farm := api.NewFarmClient(c.channel(0, token))
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		ended := make(chan error, route.MaxReaderCalls/perStream)
		for range route.MaxReaderCalls/2/perStream + 1 {
			stream, err := farm.Do(ctx)
			c.must(err)
			c.must(stream.Send(waits))
			go func() {
				var err error
				for err == nil {
					_, err = stream.Recv()
				}
				ended <- err
			}()
		}
		eventually(t, "the end of a stream", func() bool { synctest.Wait(); return len(ended) > 0 })
		if n, err := len(ended), <-ended; n != 1 || status.Code(err) != codes.Unavailable {
			t.Errorf("%d streams have ended: %v", n, err)
		}
		hangUp()
		_, err = c.login(token).Get(t.Context(), h.ID)
		c.must(err)
	})
}

// largeCallBytes is the size of a result of enlarge.
const largeCallBytes = 7 << 20

// enlarge adds a field to a call that no node knows.
func enlarge(c *api.Call) *api.Call {
	tag := protowire.AppendTag(nil, protowire.MaxValidNumber, protowire.BytesType)
	c.ProtoReflect().SetUnknown(protowire.AppendBytes(tag, make([]byte, largeCallBytes)))
	return c
}

func listQueues() *api.Call {
	return &api.Call{Op: &api.Call_ListQueues{ListQueues: &api.ListQueues{}}}
}

// beginCall begins a single call whose request does not end. The channel gets the result of the
// call.
func beginCall(t *testing.T, ch *credential.Channel, method string, options ...grpc.CallOption) (grpc.ClientStream, <-chan error) {
	t.Helper()
	stream, err := ch.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, method, options...)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- stream.RecvMsg(&api.Reply{}) }()
	return stream, ended
}

// Requests that reach no handler fill only the share of their token, and give it back with their
// connection.
func TestIncomingMessagesOfReadersShareABudget(t *testing.T) {
	tier.Gate(t)
	for name, options := range map[string][]grpc.CallOption{"plain": nil, "compressed": {grpc.UseCompressor(gzip.Name)}} {
		t.Run(name, func(t *testing.T) {
			if options != nil && !tier.IsNightly {
				t.Skip("compresses 250 MiB")
			}
			faketime.Test(t, func(t *testing.T) {
				c := startWithoutWork(newFakeCluster(t))
				token, large := c.token(tasks.TokenOptions{Role: tasks.RoleRead}), enlarge(listQueues())
				flood, other := c.channel(0, token), c.channel(0, c.token(tasks.TokenOptions{Role: tasks.RoleRead}))
				const decoded, waiting = route.MaxReaderDecodedBytes / 2 / largeCallBytes, route.MaxReaderIncomingBytes / 2 / largeCallBytes
				for i := range decoded + waiting + 1 {
					if i == decoded+waiting {
						_, err := api.NewFarmClient(other).One(t.Context(), large)
						c.must(err)
					}
					stream, ended := beginCall(t, flood, api.Farm_One_FullMethodName, options...)
					_ = stream.SendMsg(large) // ended has the reason
					time.Sleep(time.Second)
					synctest.Wait()
					if refused := len(ended) > 0; refused != (i == decoded+waiting) {
						t.Fatalf("message %d refused: %t", i, refused)
					}
					if len(ended) > 0 && status.Code(<-ended) != codes.Unavailable {
						t.Error("the client will not try again")
					}
				}
				_, err := api.NewFarmClient(c.channel(0, token)).One(t.Context(), large)
				c.must(err)
			})
		})
	}
}

// A message gives its credit back, so one stream can carry more than any share.
func TestReadersCanSendMoreThanTheirShare(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startWithoutWork(newFakeCluster(t))
		farm, large := api.NewFarmClient(c.channel(0, c.token(tasks.TokenOptions{Role: tasks.RoleRead}))), enlarge(listQueues())
		stream, err := farm.Do(t.Context())
		c.must(err)
		for range route.MaxReaderIncomingBytes/2/largeCallBytes + 1 {
			c.must(stream.Send(&api.Calls{Calls: []*api.Call{large}}))
			for answered := false; !answered; {
				m, err := stream.Recv()
				c.must(err)
				answered = len(m.Replies) > 0
			}
		}
		r, err := farm.One(t.Context(), large, grpc.UseCompressor(gzip.Name))
		if err != nil || r.Error != nil {
			t.Errorf("a compressed call: %v, %v", r, err)
		}
	})
}

// The node refuses a method without waiting for the request.
func TestReadersAreRefusedBeforeTheirRequest(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startWithoutWork(newFakeCluster(t))
		_, ended := beginCall(t, c.channel(0, c.token(tasks.TokenOptions{Role: tasks.RoleRead})), api.Parts_Put_FullMethodName)
		eventually(t, "the refusal", func() bool { return len(ended) > 0 })
		if err := <-ended; status.Code(err) != codes.PermissionDenied {
			t.Error(err)
		}
	})
}

// A call that waits for a task counts with its size. A follower still holds it when its client has
// left.
func TestLargeCallsOfReadersCountMore(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c := startFakeSecured(t)
		h, err := c.admin.Submit(t.Context(), tasks.Task{Handler: "absent"})
		c.must(err)
		farm := api.NewFarmClient(c.channel(c.followers()[0], c.token(tasks.TokenOptions{Role: tasks.RoleRead})))
		wait := enlarge(&api.Call{Op: &api.Call_Wait{Wait: &api.Wait{Id: h.ID}}})
		for range route.MaxReaderCalls / 2 / (largeCallBytes >> 10) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			r, err := farm.One(ctx, wait)
			cancel()
			if status.Code(err) != codes.DeadlineExceeded {
				t.Fatalf("within the share: %v, %v", r, err)
			}
		}
		runtime.GC()
		if _, err := farm.One(testContext(t), wait); status.Code(err) != codes.Unavailable {
			t.Errorf("a single call beyond the share: %v", err)
		}
		stream, err := farm.Do(testContext(t))
		c.must(err)
		c.must(stream.Send(&api.Calls{Calls: []*api.Call{wait}}))
		for err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != codes.Unavailable {
			t.Errorf("a stream beyond the share: %v", err)
		}
	})
}
