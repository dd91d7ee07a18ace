package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/klauspost/compress/zstd"

	"farm/fsm"
	"farm/internal/base/net/ports/portstest"
	"farm/internal/credential"
	"farm/internal/testutil/tier"
	"farm/internal/worker"
	"farm/replica"
	"farm/tasks"
)

var answerHandler = tasks.Declare[int, string]("answer", tasks.Task{})

func TestMain(m *testing.M) {
	worker.Child()
	os.Exit(m.Run())
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
}

func startNode(t *testing.T, c replica.Config) *replica.Node {
	t.Helper()
	c.Slots, c.Heartbeat = 1, 20*time.Millisecond
	n, err := replica.Start(t.Context(), c)
	must(t, err)
	t.Cleanup(func() { must(t, n.Stop(context.Background())) })
	return n
}

func connect(t testing.TB, token string, addrs ...string) *tasks.Client {
	t.Helper()
	c, err := tasks.Options{Token: token}.Dial(t.Context(), addrs...)
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func newKeys(t testing.TB) (secret, public AgeKey) {
	s, p, err := NewKey()
	must(t, err)
	keys, err := ReadKeys(strings.NewReader("# comment\r\n" + s + "\r\n\n" + p))
	must(t, err)
	return keys[0], keys[1]
}

func save(t *testing.T, c *tasks.Client, keys ...AgeKey) []byte {
	t.Helper()
	var b bytes.Buffer
	_, err := Save(t.Context(), c, &b, keys...)
	must(t, err)
	return b.Bytes()
}

// serve offers the handler "answer" until the test ends.
func serve(t testing.TB, c *tasks.Client, answer func() string) {
	mux := tasks.NewMux()
	answerHandler.Handle(mux, func(context.Context, int) (string, error) { return answer(), nil })
	go func() { _ = c.Serve(t.Context(), mux, tasks.WorkerOptions{Slots: 64}) }() // it ends with its client
}

func TestSecuredFarm(t *testing.T) {
	tier.Gate(t)
	ctx, secret := t.Context(), credential.NewFounder()
	n := startNode(t, replica.Config{Data: t.TempDir(), Listen: portstest.Reserve(t, 1)[0], Token: &secret})
	admin := connect(t, secret.Text(), n.API())
	token, _, err := admin.CreateToken(ctx, tasks.TokenOptions{Name: "alice", Role: tasks.RoleRun})
	must(t, err)
	alice := connect(t, token, n.API())
	t.Run("wrong files", func(t *testing.T) { testWrongFiles(t, admin) })
	t.Run("files", func(t *testing.T) { testFiles(t, admin, alice) })
	t.Run("namespace", func(t *testing.T) { testNamespace(t, admin) })

	_, err = alice.Schedule(ctx, tasks.Schedule{Name: "yearly", Spec: "@yearly", Task: tasks.Task{Source: "1"}})
	must(t, err)
	begun, end := make(chan bool, 100), make(chan bool)
	serve(t, admin, func() string { begun <- true; <-end; return "old" })
	running, err := answerHandler.Submit(ctx, alice, 0)
	must(t, err)
	<-begun
	file := save(t, admin)
	must(t, n.Stop(ctx))
	close(end) // the old worker now tries to report its result at the old address
	restore := func(t *testing.T, o RestoreOptions) string {
		dir := t.TempDir()
		_, err := Restore(ctx, bytes.NewReader(file), dir, o)
		must(t, err)
		return startNode(t, replica.Config{Data: dir, Listen: n.API()}).API() // without a secret
	}

	for name, o := range map[string]RestoreOptions{"no secret": {}, "old secret": {Secret: secret.Text()}, "token": {Secret: token}} {
		_, err := Restore(ctx, bytes.NewReader(file), t.TempDir(), o)
		wantError(t, name, err, replica.ErrConfig)
	}
	t.Run("kept tokens", func(t *testing.T) {
		addr := restore(t, RestoreOptions{KeepTokens: true})
		for refused := false; !refused; {
			try, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
			_, err := admin.Status(try)
			cancel()
			if err == nil {
				t.Fatal("the client of the old worker has reached the new farm")
			}
			refused = strings.Contains(err.Error(), "belongs to cluster")
		}
		must(t, connect(t, secret.Text(), addr).Unpause(ctx))
		serve(t, connect(t, secret.Text(), addr), func() string { return "new" })
		if i, err := connect(t, token, addr).Wait(ctx, running.ID); err != nil || string(i.Value) != `"new"` {
			t.Errorf("the interrupted task: %+v, %v", i, err)
		}
	})
	t.Run("new secret", func(t *testing.T) {
		next := credential.NewFounder()
		addr := restore(t, RestoreOptions{Secret: next.Text(), FailInterrupted: true})
		adapted := credential.Token{Role: "admin", Authority: next.Authority, Secret: secret.Secret}
		for name, o := range map[string]tasks.Options{"no token": {NoToken: true}, "old token": {Token: token}, "old key, new authority": {Token: adapted.Text()}} {
			_, err := o.Dial(ctx, addr)
			wantError(t, name, err, tasks.ErrDenied)
		}
		c := connect(t, next.Text(), addr)
		must(t, c.Unpause(ctx))
		_, err := c.RunSchedule(ctx, "yearly")
		must(t, err)
		_, err = c.Wait(ctx, running.ID)
		if failure, ok := errors.AsType[*tasks.TaskError](err); !ok || failure.Kind != "interrupted" {
			t.Errorf("the interrupted task: %v", err)
		}
		_, err = c.Retry(ctx, running.ID)
		must(t, err)

		second := t.TempDir()
		_, err = Restore(ctx, bytes.NewReader(file), second, RestoreOptions{Secret: next.Text()})
		must(t, err)
		_, err = replica.Start(ctx, replica.Config{Data: second, Token: &next, Join: []string{addr}})
		wantError(t, "a restore on a second machine", err, replica.ErrJoin)
	})
}

func testWrongFiles(t *testing.T, c *tasks.Client) {
	secret, public := newKeys(t)
	other, _ := newKeys(t)
	verify := func(b []byte, keys ...AgeKey) error {
		_, err := Verify(t.Context(), bytes.NewReader(b), keys...)
		return err
	}
	compressed, encrypted := save(t, c), save(t, c, public)
	plain, err := zstd.DecodeTo(nil, compressed)
	must(t, err)
	for name, b := range map[string][]byte{"plain": plain, "compressed": compressed, "encrypted": encrypted} {
		must(t, verify(b, other, secret))
		wantError(t, name+" with more data", verify(append(slices.Clone(b), "more data"...), secret), ErrDamaged)
		for at := len(b) - 1; at > len(ageMagic); at -= len(b) / 12 {
			wantError(t, name+" without its end", verify(b[:at], secret), ErrDamaged)
			changed := slices.Clone(b)
			changed[at] ^= 0x80
			if same, err := zstd.DecodeTo(nil, changed); err == nil && bytes.Equal(same, plain) {
				continue // compressed data can have bits without effect
			}
			wantError(t, name+" with a wrong bit", verify(changed, secret), ErrDamaged)
		}
	}
	for _, keys := range [][]AgeKey{nil, {public}, {other}} {
		wantError(t, "wrong key", verify(encrypted, keys...), ErrKey)
	}
	for _, b := range [][]byte{nil, []byte("text"), []byte(exportMagic), zstd.EncodeTo(nil, []byte("an archive of something else"))} {
		wantError(t, "foreign file", verify(b), ErrNotBackup)
	}
	wantError(t, "newer format", verify([]byte("farmback\x02 and more")), ErrNewer)
	wantError(t, "newer level", verify((&fsm.BackupHeader{Level: 99}).Encode()), ErrNewer)
	_, err = Verify(t.Context(), io.MultiReader(bytes.NewReader(plain[:200]), iotest.ErrReader(os.ErrPermission)))
	wantError(t, "unreadable file", err, os.ErrPermission)
	plain[len(plain)/2]++
	_, err = pack(io.Discard, bytes.NewReader(plain), nil)
	wantError(t, "damage in the network", err, fsm.ErrCorrupt)
}

func testFiles(t *testing.T, admin, user *tasks.Client) {
	dir := t.TempDir()
	create := func(name string) string {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte("old"), 0o644))
		return filepath.Join(dir, name)
	}
	_, err := SaveFile(t.Context(), admin, create("notes"))
	wantError(t, "over a text file", err, tasks.ErrConflict)
	must(t, os.Remove(filepath.Join(dir, "notes")))
	path := filepath.Join(dir, "file")
	must(t, os.WriteFile(path, []byte("farmback"), 0o644))
	_, err = SaveFile(t.Context(), user, path)
	wantError(t, "role run", err, tasks.ErrDenied)
	if b, _ := os.ReadFile(path); string(b) != "farmback" {
		t.Errorf("a failed backup left %q", b)
	}
	d, err := SaveFile(t.Context(), admin, path)
	must(t, err)
	if st, err := os.Stat(path); err != nil || st.Mode() != 0o600 {
		t.Errorf("the file: %v, %v", st, err)
	}

	want := []string{path, create("c-other-20010101T000000Z.backup"), create(d.Cluster + "-mine.backup"), create(partialPrefix + "busy"), create(d.Cluster + "-29990102T000000Z.backup")}
	create(d.Cluster + "-29990101T000000Z.backup")
	create(d.Cluster + "-20010101T000000Z.backup")
	must(t, os.Chtimes(create(partialPrefix+"dead"), time.Time{}, time.Now().Add(-2*abandonedAfter)))
	_, path, err = SaveInFolder(t.Context(), admin, dir, 2)
	must(t, err)
	if got, _ := filepath.Glob(dir + "/*"); !slices.Equal(got, slices.Sorted(slices.Values(append(want, path)))) {
		t.Errorf("the folder contains %q", got)
	}
}

func testNamespace(t *testing.T, c *tasks.Client) {
	ctx, large := t.Context(), make([]byte, 3<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	ns := c.Namespace("large")
	must(t, ns.Set(ctx, "x", large))
	for cell := range 2 { // more small values than fit into one change
		source := "s := string(make([]byte, 1900))\n"
		for i := range 290 {
			source += fmt.Sprintf("v%d_%d := s + \"%[2]d\"\n", cell, i)
		}
		_, err := ns.Exec(ctx, source)
		must(t, err)
	}
	file := save(t, c)
	must(t, ns.Drop(ctx))
	saved, err := ReadNamespace(ctx, bytes.NewReader(file), "large")
	must(t, err)
	must(t, ns.Import(ctx, saved.Items))
	if i, err := ns.Exec(ctx, "len(v0_100)"); err != nil || string(i.Value) != "1903" {
		t.Errorf("a small value: %+v, %v", i, err)
	}
	var got []byte
	must(t, ns.Get(ctx, "x", &got))
	if !bytes.Equal(got, large) {
		t.Error("the value has changed")
	}
	_, err = ReadNamespace(ctx, bytes.NewReader(file), "larg")
	wantError(t, "missing namespace", err, tasks.ErrNotFound)
}
