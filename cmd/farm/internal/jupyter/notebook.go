package jupyter

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"farm/cmd/farm/internal/jupyter/catalog"
	"farm/cmd/farm/internal/jupyter/protocol"
	"farm/cmd/farm/internal/view"
	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/base/text/present"
	"farm/internal/work/names"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

// notebook is the state that the kernel keeps between cells: its notebook file, and the namespaces
// that belong to it.
type notebook struct {
	prefix       string // begins the name of the notebook's namespace
	ownNamespace string // the namespace that belongs to the notebook
	temporary    bool   // the kernel has no notebook file, so it removes that namespace at its end
	choiceFile   string // path of the file that keeps the choice of %ns for a restarted kernel

	catalog     *catalog.Catalog         // nil if the user has no folder for it
	entry       *catalog.Notebook        // nil if the kernel has no notebook file, or the catalog does not work
	catalogErr  error                    // why the catalog does not work; nil once the user has been told
	usedMarks   map[string]*catalog.Mark // the namespaces that the kernel keeps batch runs out of
	batchCopies map[string]string        // the temporary copies that a batch run has of such namespaces

	currentNamespace string        // the namespace in which cells run
	greeted          bool          // the user has been told whether that namespace has content
	timeout          time.Duration // set by %timeout
}

func openNotebook(config protocol.Config, connectionFile, prefix string) *notebook {
	n := &notebook{prefix: prefix, ownNamespace: prefix + ownName(config), temporary: config.Notebook == "", choiceFile: connectionFile + ".namespace",
		usedMarks: map[string]*catalog.Mark{}, batchCopies: map[string]string{}}
	n.catalogErr = n.openCatalogEntry(config)
	n.currentNamespace = n.ownNamespace
	// After a restart, the choice of %ns still applies.
	if chosen, err := os.ReadFile(n.choiceFile); err == nil && names.Name.Valid(string(chosen)) {
		n.currentNamespace = string(chosen)
	}
	return n
}

// close ends the use of the notebook. Without a restart, it removes the things that only a
// restarted kernel would need.
func (n *notebook) close(farm Link, restart bool) error {
	for _, mark := range n.usedMarks {
		defer mark.Release()
	}
	if !restart {
		os.Remove(n.choiceFile)
	}
	if n.entry != nil {
		return n.entry.Close(restart)
	}
	if restart || !n.temporary {
		return nil
	}
	// Without a notebook file, no later kernel finds these namespaces.
	ctx, cancel := context.WithTimeout(context.Background(), endTimeout)
	defer cancel()
	conn := farm.GetRunning(ctx)
	if conn == nil {
		return nil
	}
	err := dropWithEngines(ctx, conn, n.ownNamespace)
	for _, copied := range n.batchCopies {
		err = errors.Join(err, dropWithEngines(ctx, conn, copied))
	}
	return err
}

// prepare makes sure that the steps of a cell run in the right namespace. localFarm is the folder
// of the farm, or "".
func (r *run) prepare(localFarm string) error {
	if r.catalogErr != nil && !r.temporary {
		r.io.Message("the kernel knows this notebook only by its path, so a rename or a batch run can take its values: %v", r.catalogErr)
		r.catalogErr = nil
	}
	if err := r.followFile(); err != nil {
		r.io.Message("the notebook may lose its values if you rename it: %v", err)
	}
	if err := r.completeEntry(localFarm); err != nil {
		return err
	}
	return r.claimNamespace()
}

// dropWithEngines removes a namespace, its memos, and the namespaces that %%px and %map have
// created for it.
func dropWithEngines(ctx context.Context, conn *tasks.Client, name string) error {
	if err := endMaps(ctx, conn, name, name+mapInfix, "" /* keptName */); err != nil {
		return err
	}
	all, err := enginesOf(ctx, conn, name)
	if err != nil {
		return err
	}
	all = append(all, name, name+memosSuffix)
	return conn.View(all...).Each(ctx, func(ctx context.Context, ns *tasks.Namespace) error { return ns.DropWithTimers(ctx) })
}

// namespaceInfo returns the description of the namespace. A namespace that does not exist is empty.
func (r *run) namespaceInfo(ctx context.Context) (*tasks.NamespaceInfo, error) {
	info, err := r.namespace().Show(ctx)
	if errors.Is(err, tasks.ErrNotFound) {
		return &tasks.NamespaceInfo{Name: r.currentNamespace}, nil
	}
	return info, err
}

func contentText(info *tasks.NamespaceInfo) string {
	count := func(n int, word string) string { return fmt.Sprint(n, " ", present.Noun(n, word)) }
	text := count(len(info.Variables), "variable") + " and " + count(len(info.Declarations), "declaration")
	if info.Queue > 0 { // the number of unfinished tasks
		text += ", and cells wait for its " + count(info.Queue, "unfinished task")
	}
	return text
}

// greet tells the user before the kernel's first step if the namespace has content, unless that
// step discards or leaves the namespace.
func (r *run) greet(first step) error {
	leavesNamespace := first.magic.name == "%reset" || first.magic.name == "%ns"
	if !r.greeted && !leavesNamespace {
		info, err := r.namespaceInfo(r.workCtx)
		if err != nil {
			return err
		}
		if len(info.Variables)+len(info.Declarations)+info.Queue > 0 {
			r.out.note("Back in the namespace %s, which has %s. %%reset empties it.", r.currentNamespace, contentText(info))
		}
		if err := r.describeMaps(); err != nil {
			return err
		}
	}
	r.greeted = true
	return nil
}

// selectNamespace runs %ns.
func (r *run) selectNamespace(s step) error {
	if len(s.args) == 0 {
		info, err := r.namespaceInfo(r.workCtx)
		if err == nil {
			r.out.note("The namespace %s has %s.", r.currentNamespace, contentText(info))
		}
		return err
	}
	if err := names.Name.Check("namespace", s.args[0]); err != nil {
		return usage.Errorf("%v", err)
	}
	if !names.Name.Valid(s.args[0] + memosSuffix) {
		return usage.Errorf("the name is too long for a notebook, which adds endings such as %s to it", memosSuffix)
	}
	if err := r.recordChosen(s.args[0]); err != nil {
		return fmt.Errorf("the kernel cannot record the namespace: %w", err)
	}
	if err := os.WriteFile(r.choiceFile, []byte(s.args[0]), 0o600); err != nil {
		return fmt.Errorf("the kernel cannot record the namespace for its restart: %w", err)
	}
	r.currentNamespace = s.args[0]
	r.out.note("Cells now run in the namespace %s.", r.currentNamespace)
	if err := r.describeMaps(); err != nil {
		return err
	}
	return r.claimNamespace()
}

// reset runs %reset.
func (r *run) reset(step) error {
	return dropWithEngines(r.waitCtx, r.conn, r.currentNamespace)
}

// who runs %who.
func (r *run) who(step) error {
	info, err := r.namespaceInfo(r.workCtx)
	if err != nil {
		return err
	}
	for _, d := range info.Declarations {
		first, _, more := strings.Cut(view.DeclarationText(d), "\n")
		if more {
			first += " …"
		}
		fmt.Fprintln(r.io.Out, present.Visible(first))
	}
	for _, v := range info.Variables {
		fmt.Fprintln(r.io.Out, "var", v.Name, present.Visible(v.Type))
	}
	return nil
}

// setTimeout runs %timeout.
func (r *run) setTimeout(s step) error {
	d, err := taskopts.ParseDuration(s.args[0])
	if err != nil || d <= 0 {
		return usage.Errorf("%%timeout needs a duration above 0, such as 90s or 2h, not %s", console.QuoteStart(s.args[0]))
	}
	r.timeout = d
	return nil
}
