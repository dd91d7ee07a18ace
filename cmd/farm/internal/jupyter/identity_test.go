package jupyter

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/cmd/farm/internal/jupyter/protocol"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// front runs the kernels of a generated history.
type front interface {
	// open starts a kernel for the notebook at path.
	open(path string) session
	// batch runs a notebook that erases a namespace, which an open notebook uses.
	batch(namespace string)
}

// session is a kernel that keeps one number.
type session interface {
	// swap stores a number, and returns the one before, which is 0 at first.
	swap(n int) int
	namespace() string
	restart(killed bool)
	close()
}

// realFront has the processes of kernels, on the shared farm.
type realFront struct {
	t   *testing.T
	env []string
}

func (f realFront) open(path string) session {
	c := newClient(f.t, "", f.env...)
	c.config.Notebook = path
	c.start()
	return realSession{c}
}

func (f realFront) batch(namespace string) {
	c := openNotebookOn(f.t, "", f.env...)
	c.batch = true
	c.run("%ns "+namespace+"\n%reset\nn := -1", "temporary copy")
	c.shutDown(false)
}

type realSession struct{ *client }

func (s realSession) swap(n int) (old int) {
	if o := s.run("%who"); strings.Contains(o.text(), "var n int") {
		must(fmt.Sscan(s.run("n").text(), &old))(s.t)
	}
	s.run(fmt.Sprint("n := ", n))
	return old
}

func (s realSession) namespace() string { return strings.Fields(s.run("%ns").text())[2] }
func (s realSession) close()            { s.shutDown(false) }

func (s realSession) restart(killed bool) {
	if killed {
		s.kill()
	} else {
		s.shutDown(true)
	}
	s.start()
}

// quickFront has only the kernels' knowledge of their notebooks, and a map in place of a farm.
type quickFront struct {
	t      *testing.T
	values map[string]int
}

func (f quickFront) open(path string) session {
	s := &quickSession{quickFront: f, config: protocol.Config{Key: tasks.NewID(), Notebook: path}}
	s.start()
	return s
}

func (f quickFront) batch(namespace string) {
	if !openNotebook(protocol.Config{}, filepath.Join(testDir, "none"), "p-").catalog.IsUsed(namespace) {
		f.values[namespace] = -1
	}
}

type quickSession struct {
	quickFront
	config protocol.Config
	n      *notebook
}

func (s *quickSession) start() {
	s.n = openNotebook(s.config, filepath.Join(testDir, "none"), "p-")
	check(s.t, s.n.catalogErr)
}

func (s *quickSession) swap(n int) int {
	check(s.t, s.n.followFile())
	old := s.values[s.n.currentNamespace]
	s.values[s.n.currentNamespace] = n
	return old
}

func (s *quickSession) namespace() string { return s.n.currentNamespace }
func (s *quickSession) close()            { check(s.t, s.n.close(nil, false)) }

func (s *quickSession) restart(bool) {
	check(s.t, s.n.close(nil, true))
	s.start()
}

// book is a notebook of a history.
type book struct {
	path   string
	family int // the number of the notebook of which it is a copy, or its own
	saves  int
	value  int // 0 before its first kernel
	kernel session
	// These changes have happened while no kernel ran. Together they leave only the cells as
	// evidence.
	renamed, replaced bool
}

// history changes notebooks as Jupyter and other tools do, and checks the values of their kernels.
type history struct {
	t      *testing.T
	rnd    *rand.Rand
	front  front
	root   string
	books  []*book
	family map[int]int // the number of notebooks that each family has ever had
	dead   map[int]int // the family of each deleted notebook, by its value
	count  int
	log    []string
}

func (h *history) next() int {
	h.count++
	return h.count
}

// freePath returns a path without a file. There are few, so notebooks often get the path of an
// earlier one.
func (h *history) freePath() string {
	for {
		path := filepath.Join(h.root, []string{"a", "b", "a/sub"}[h.rnd.IntN(3)], fmt.Sprintf("Untitled%d.ipynb", h.rnd.IntN(2)))
		if !slices.ContainsFunc(h.books, func(b *book) bool { return b.path == path }) {
			return path
		}
	}
}

// notebookFile returns a notebook with the cells of a family. It is blank before its first save.
func notebookFile(family, saves, output int) []byte {
	cells := []object{}
	for i := range min(saves, 3) {
		cells = append(cells, object{"id": fmt.Sprintf("cell-%04d-%d", family, i), "source": []string{fmt.Sprint("x := ", family, i)}, "outputs": []int{output}})
	}
	b, _ := json.Marshal(object{"cells": cells, "nbformat": 4, "nbformat_minor": 5})
	return b
}

// holdInode keeps the file system from giving the inode of a file to a new one. The clock of a file
// system is so coarse that a test, unlike a person, could create both at the same time.
func (h *history) holdInode(path string) {
	f := must(os.Open(path))(h.t)
	h.t.Cleanup(func() { f.Close() })
}

// write writes a file that is newer than all earlier ones, although the clock of the file system is
// coarse.
func (h *history) write(path string, content []byte) {
	at := time.Unix(int64(h.next()), 0)
	check(h.t, os.WriteFile(path, content, 0o600))
	check(h.t, os.Chtimes(path, at, at))
}

func (h *history) save(b *book, replace bool) {
	b.saves++
	content := notebookFile(b.family, b.saves, h.next())
	if !replace {
		h.write(b.path, content)
		return
	}
	h.holdInode(b.path)
	h.write(b.path+".new", content)
	check(h.t, os.Rename(b.path+".new", b.path))
}

// use runs a cell in an open notebook. Only a copy that has outlived its original is like a moved
// notebook.
func (h *history) use(b *book) {
	value := h.next()
	got := b.kernel.swap(value)
	if inherits := b.value == 0 && h.dead[got] == b.family; got != b.value && !inherits {
		h.t.Fatalf("%s has the value %d, want %d, after\n%s", b.path, got, b.value, strings.Join(h.log, "\n"))
	}
	b.value, b.renamed, b.replaced = value, false, false
}

func (h *history) step() {
	const most = 5
	if len(h.books) == 0 || len(h.books) < most && h.rnd.IntN(6) == 0 {
		b := &book{path: h.freePath(), family: h.next()}
		h.write(b.path, notebookFile(b.family, 0, 0))
		h.books, h.family[b.family], h.log = append(h.books, b), 1, append(h.log, "create "+b.path)
		b.kernel = h.front.open(b.path)
		h.use(b)
		h.save(b, h.rnd.IntN(2) == 0)
		h.use(b)
		return
	}
	b := h.books[h.rnd.IntN(len(h.books))]
	action := []string{"open", "open", "close", "rename", "rename", "copy", "delete", "save", "replace", "restart", "batch"}[h.rnd.IntN(11)]
	isOpen, alone := b.kernel != nil, h.family[b.family] == 1
	described := fmt.Sprint(action, " ", b.path)
	switch {
	case action == "open" && !isOpen:
		b.kernel = h.front.open(b.path)
	case action == "close" && isOpen:
		b.kernel.close()
		b.kernel = nil
	case action == "rename" && (alone || !b.replaced):
		to := h.freePath()
		check(h.t, os.Rename(b.path, to))
		b.path, b.renamed, described = to, true, described+" to "+to
	case action == "copy" && len(h.books) < most && !(b.renamed && b.replaced):
		copied := &book{path: h.freePath(), family: b.family, saves: b.saves}
		h.write(copied.path, must(os.ReadFile(b.path))(h.t))
		h.books, described = append(h.books, copied), described+" to "+copied.path
		h.family[b.family]++
		if b.replaced { // a copy in its place would be a version of it
			b.kernel = h.front.open(b.path)
		}
	case action == "delete" && !isOpen:
		h.holdInode(b.path)
		check(h.t, os.Remove(b.path))
		h.books = slices.DeleteFunc(h.books, func(other *book) bool { return other == b })
		h.dead[b.value] = b.family
	case action == "save":
		h.save(b, false)
	case action == "replace" && (alone || !b.renamed):
		h.save(b, true)
		b.replaced = true
	case action == "restart" && isOpen:
		b.kernel.restart(h.rnd.IntN(2) == 0)
	case action == "batch" && isOpen:
		h.front.batch(b.kernel.namespace())
	default:
		return
	}
	h.log = append(h.log, described)
	if b.kernel != nil {
		h.use(b)
	}
}

func runHistory(t *testing.T, f front, seed uint64, steps int) {
	h := &history{t: t, rnd: rand.New(rand.NewPCG(seed, 0)), front: f, root: filepath.Join(t.TempDir(), "home"), family: map[int]int{}, dead: map[int]int{}}
	check(t, os.MkdirAll(filepath.Join(h.root, "a/sub"), 0o700))
	check(t, os.Mkdir(filepath.Join(h.root, "b"), 0o700))
	for range steps {
		h.step()
	}
	for _, b := range h.books {
		if b.kernel == nil {
			h.log = append(h.log, "open "+b.path)
			b.kernel = f.open(b.path)
		}
		h.use(b)
		b.kernel.close()
	}
}

func TestEachNotebookHasItsOwnNamespace(t *testing.T) {
	tier.Nightly(t)
	for seed := range seeds.Range(3, 15) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Setenv("FARM_CONFIG_DIR", t.TempDir())
			runHistory(t, quickFront{t, map[string]int{}}, seed, 80)
		})
	}
}

func TestEachNotebookHasItsOwnValues(t *testing.T) {
	tier.Nightly(t)
	for seed := range seeds.Range(1, 1) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			runHistory(t, realFront{t, append(sharedFarm(t).env(), "FARM_CONFIG_DIR="+t.TempDir())}, seed, seeds.Count(10, 40))
		})
	}
}

func TestNamespaceOfAReleasedNotebook(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	for _, c := range []struct {
		saves int
		age   time.Duration // of the file, before the namespace was created
		want  int
	}{{1, time.Hour, 7}, {1, -time.Hour, 7}, {0, time.Hour, 7}, {0, -time.Hour, 0}} {
		k := newClient(t, "Untitled.ipynb", f.env()...)
		released := f.Namespace("notebook-" + ownName(k.config))
		must(released.Exec(t.Context(), "n := 7"))(t)
		saved := must(released.Show(t.Context()))(t).Created.Add(-c.age)
		k.write("Untitled.ipynb", string(notebookFile(1, c.saves, 0)))
		check(t, os.Chtimes(k.config.Notebook, saved, saved))
		k.start()
		if got := (realSession{k}).swap(8); got != c.want {
			t.Errorf("%+v: the notebook has the value %d", c, got)
		}
		k.reopen()
		k.run("n", "\n8")
	}
}

func TestNameByPathIsThatOfTheReleases(t *testing.T) {
	t.Setenv("JUPYTERHUB_USER", "ada")
	if got := ownName(protocol.Config{Notebook: "/home/ada/my tour.ipynb"}); got != "my-tour-193bd41598" {
		t.Errorf("the name is %s", got)
	}
}

func TestBatchRunLeavesAnOpenNotebookAlone(t *testing.T) {
	tier.Nightly(t)
	f, c := sharedFarm(t), open(t)
	name := "study-" + tasks.NewID()
	batch := func(cells ...string) (last outcome) {
		b := openNotebookOn(t, "", f.env()...)
		b.batch = true
		for _, cell := range cells {
			last = b.run(cell)
		}
		b.shutDown(false)
		return last
	}
	c.run("%ns " + name + "\na, xs := 1, []int{4, 5}\n%scatter xs 2")
	contains(t, batch("%ns "+name, "a++\n%gather xs", "%%px\nxs = nil", "%ns "+name+"\na * xs[1]").text(), "\n10")
	c.reopen() // it has not run %ns yet
	batch("%ns " + name + "\n%reset\na := 3")
	c.run("%ns "+name+"\n%gather xs\na * xs[1]", "\n5")
	if left := must(f.Namespaces(t.Context(), "notebook-tmp-*"))(t); len(left) > 0 {
		t.Errorf("%s remains", left[0].Name)
	}

	c.kill()
	batch("%ns " + name + "\na = 4")
	var a int
	check(t, f.Namespace(name).Get(t.Context(), "a", &a))
	if a != 4 {
		t.Errorf("a run without an open notebook leaves a = %d", a)
	}
}

func TestMovedNotebookStaysWithItsLocalFarm(t *testing.T) {
	tier.Nightly(t)
	first, second := newClient(t, "a.ipynb"), newClient(t, "b.ipynb")
	first.write("a.ipynb", string(notebookFile(1, 1, 0)))
	check(t, os.Mkdir(filepath.Join(first.dir, ".farm"), 0o700))
	first.start()
	first.run("a := 1")
	first.shutDown(false)
	check(t, os.Rename(first.config.Notebook, second.config.Notebook))
	second.start()
	second.run("a", "\n1")
	second.shutDown(false)
}

func TestKernelWorksWithoutACatalog(t *testing.T) {
	tier.Nightly(t)
	c := newClient(t, "a.ipynb", sharedFarm(t).env()...)
	c.write("file", "")
	c.env = append(c.env, "FARM_CONFIG_DIR="+filepath.Join(c.dir, "file"))
	c.start()
	c.run("a := 1", "only by its path")
	c.shows("a", "1")
}
