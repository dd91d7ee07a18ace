package replica

import (
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"farm/internal/api"
	"farm/internal/base/net/hosts"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/replica/internal/gate"
	"farm/replica/internal/logtypes"
	"farm/replica/internal/security"
	"farm/tasks"
)

func TestRemovedNodeIsRefusedDespiteTheAuthority(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startFakeSecured(t), testContext(t)
		removed, known := c.nodes[2].keys, c.nodes[2].store.Trust()
		c.stop(2)
		connect := func() net.Conn {
			raw, err := hosts.Dial(ctx, c.cfg[0].Raft)
			c.must(err)
			raw.SetDeadline(time.Now().Add(time.Minute))
			t.Cleanup(func() { raw.Close() })
			return raw
		}
		// answered sends an empty request for a vote, and reports whether raft answers.
		answered := func(conn net.Conn) bool {
			conn.Write([]byte("farm\x01\x00" + "\x01\x80"))
			_, err := conn.Read(make([]byte, 1))
			return err == nil
		}
		asRemoved := func() net.Conn {
			conn, err := removed.Handshake(ctx, connect())
			c.must(err)
			return conn
		}
		asAdmin, err := c.secret.Handshake(ctx, connect())
		c.must(err)
		open := asRemoved()
		if member, admin, plain := answered(open), answered(asAdmin), answered(connect()); !member || admin || plain {
			t.Errorf("raft answers a member: %v, an admin: %v, a plain connection: %v", member, admin, plain)
		}

		eventually(t, "the removal", func() bool { c.admin.RemoveNode(ctx, "n3"); return len(c.nodes[0].store.Trust().Members) == 2 })
		if _, err := io.ReadAll(open); errors.Is(err, os.ErrDeadlineExceeded) || answered(asRemoved()) {
			t.Errorf("the removed node still reaches raft: %v", err)
		}
		forged, err := security.AuthorityOf(known).Issue("n2", credential.NewSecret(), time.Now())
		c.must(err)
		chain, err := x509.ParseCertificates(slices.Concat(forged.Certificate...))
		c.must(err)
		if err := c.nodes[0].keys.CheckReplicator(&gate.Peer{Chain: chain}); !errors.Is(err, security.ErrNotMember) {
			t.Errorf("a certificate that the removed node has signed: %v", err)
		}
	})
}

func TestReturningNodeLearnsNewKeys(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startFakeSecured(t), testContext(t)
		c.stop(2)
		_, err := c.admin.RotateAuthority(ctx)
		c.must(err)
		c.cfg = append(c.cfg, Config{ID: "n4", Data: t.TempDir(), Join: c.cfg[0].Join, NoWork: true, Logger: testLogger(t), Token: c.token(tasks.TokenOptions{Role: tasks.RoleNode})})
		c.nodes = append(c.nodes, nil)
		c.start(3)
		if t.Failed() {
			return
		}
		eventually(t, "the new node votes", func() bool {
			return slices.ContainsFunc(c.nodes[3].store.Raft.Servers(), func(s logtypes.Server) bool { return s.ID == "n4" && s.Voter })
		})
		// Without n2, each majority needs both the new and the returning node.
		c.stop(1)
		c.cfg[2].Token = nil
		c.start(2)
		c.must(c.admin.Namespace("a").Set(ctx, "x", 1))
		newest := c.token(tasks.TokenOptions{Role: tasks.RoleAdmin})
		if code := invoke(t, c.channel(2, newest), api.Peers_Info_FullMethodName); code != codes.OK {
			t.Errorf("a token of the new authority at the returned node: %v", code)
		}
	})
}

func TestRecoverSecuredFarm(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := startFakeSecured(t), testContext(t)
		c.stop(0)
		if err := Recover(ctx, c.cfg[0].Data, []string{"n2", "n3"}); err == nil || !strings.Contains(err.Error(), "answers") {
			t.Fatalf("while the others run: %v", err)
		}
		c.stop(1)
		c.stop(2)
		c.must(Recover(ctx, c.cfg[0].Data, []string{"n2", "n3"}))
		c.start(0)
		c.must(c.admin.Namespace("a").Set(ctx, "x", 1))
		eventually(t, "the keys of the lost nodes are removed", func() bool {
			_, trust, err := security.ReadKeys(c.cfg[0].Data)
			return err == nil && len(trust.Members) == 1
		})

		for _, name := range []string{security.KeyFile, security.TrustFile} {
			path := filepath.Join(c.cfg[1].Data, name)
			b, _ := os.ReadFile(path)
			os.WriteFile(path, append([]byte{^b[0]}, b[1:]...), 0o600)
			if _, err := Verify(ctx, c.cfg[1].Data); err == nil || !strings.Contains(err.Error(), path+" is damaged") {
				t.Errorf("verify with a damaged %s: %v", name, err)
			}
		}
	})
}

// Callers without a token must gain nothing that lasts longer than the mixed mode.
func TestMixedModeKeepsItsKeys(t *testing.T) {
	tier.Gate(t)
	faketime.Test(t, func(t *testing.T) {
		c, ctx := &securedCluster{testCluster: startFakeCluster(t)}, testContext(t)
		plain, err := tasks.Dial(ctx, c.cfg[0].Join...)
		c.must(err)
		defer plain.Close()
		if code := invoke(t, c.channel(0, nil), api.Peers_GetTrust_FullMethodName); code != codes.PermissionDenied {
			t.Errorf("the keys of an open farm: %v", code)
		}
		text, err := plain.Secure(ctx)
		c.must(err)
		c.must(plain.Namespace("a").Set(ctx, "x", 1))
		if _, err := plain.Secure(ctx); !errors.Is(err, tasks.ErrConflict) {
			t.Errorf("a second first token: %v", err)
		}
		if _, _, err := plain.CreateToken(ctx, tasks.TokenOptions{}); !errors.Is(err, tasks.ErrDenied) {
			t.Errorf("a token without a token: %v", err)
		}
		for _, method := range []string{api.Peers_GetTrust_FullMethodName, api.Peers_Join_FullMethodName} {
			if code := invoke(t, c.channel(0, nil), method); code != codes.Unauthenticated {
				t.Errorf("%s: %v", method, code)
			}
		}
		token, _ := credential.Parse(text)
		c.must(c.login(&token).RequireTokens(ctx))
		if err := plain.Namespace("a").Set(ctx, "x", 2); !errors.Is(err, tasks.ErrDenied) {
			t.Errorf("after the mixed mode: %v", err)
		}
	})
}
