package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"unicode"

	"farm/internal/work/warning"
	"farm/tasks"
)

// namespacesPage lists the namespaces that match a search. It pages on two levels: the argument
// "after" selects a batch that the farm sends, and "from" selects the rows within that batch.
func namespacesPage(ctx context.Context, v *visit) (*screen, error) {
	find := strings.TrimSpace(v.arg("find"))
	pattern := patternFor(find)
	after := v.arg("after")
	firstPage := address("namespaces", "find", find)
	thisPage := address(firstPage, "after", after)
	batch, err := cached(ctx, v.account, thisPage, shortTTL, func(ctx context.Context) (part namespaceBatch, err error) {
		part.list, part.next, err = v.client.NamespacePage(ctx, pattern, after)
		return part, err
	})
	d := namespacesData{Find: find, After: after}
	if statusOf(err) == http.StatusBadRequest { // keep the form, so that the user can correct it
		d.Problem = clip(err.Error(), maxMessage)
	} else if err != nil {
		return nil, err
	}
	if batch.next != "" {
		d.Further = address(firstPage, "after", batch.next)
	}
	d.List, err = paginate(v, thisPage, batch.list)
	return &screen{Title: "Namespaces", Command: command("ns list", pattern), Every: refreshFor(len(batch.list)), Data: d}, err
}

// patternFor returns the selection for a search. A text that is no selection itself finds the names
// that contain it, whatever the case of their letters.
func patternFor(find string) string {
	if find == "" || strings.ContainsAny(find, "*?,{[") {
		return cmp.Or(find, "*")
	}
	var anyCase strings.Builder
	for _, c := range find {
		if lower, upper := unicode.ToLower(c), unicode.ToUpper(c); lower != upper {
			fmt.Fprintf(&anyCase, "[%c%c]", lower, upper)
		} else {
			anyCase.WriteRune(c)
		}
	}
	return "*" + anyCase.String() + "*"
}

// namespaceBatch is a part of the list of namespaces. The whole list could fill the memory of the
// node.
type namespaceBatch struct {
	list []*tasks.NamespaceInfo
	next string // cursor of the next part, or empty
}

type namespacesData struct {
	Find    string
	Problem string // mistake in Find
	After   string // name after which the list begins, or empty
	List    paged[*tasks.NamespaceInfo]
	Further string // address of the next part, or empty
}

// namespaceData is the data for the page of one namespace.
type namespaceData struct {
	Name         string
	Info         *tasks.NamespaceInfo // nil before the first change
	Variables    paged[variableRow]
	Declarations string
	History      []versionRow // the newest version first
	Cells        []*notebookCell
	Activity     *tasks.NamespaceActivity
	Loops        []loopRow // the unfinished ones with this namespace in their group
}

// IsObject reports whether the page is about methods rather than cells.
func (d *namespaceData) IsObject() bool { return d.Activity != nil && d.Activity.IsObject() }

type versionRow struct {
	tasks.NamespaceVersion
	Changes *tasks.VersionChanges // nil if they are not known
}

// Undo returns the version before the newest one, or nil if it cannot be restored.
func (d *namespaceData) Undo() *versionRow {
	if len(d.History) < 2 || !d.History[1].Restorable {
		return nil
	}
	return &d.History[1]
}

func namespacePage(ctx context.Context, v *visit) (*screen, error) {
	d := &namespaceData{Name: strings.TrimSpace(v.arg("name"))}
	if d.Name == "" {
		return nil, fmt.Errorf("%w: the name of the namespace is missing", tasks.ErrInvalid)
	}
	ns := v.client.Namespace(d.Name)
	err := loadInParallel(
		func() error { return d.loadContent(ctx, v, ns) },
		func() error { return ignoreNotFound(d.loadHistory(ctx, ns)) },
		func() (err error) {
			d.Activity, err = ns.Activity(ctx)
			return err
		},
		func() error {
			loops, err := unfinishedLoops(ctx, v)
			d.Loops = slices.DeleteFunc(loops, func(l loopRow) bool { return !slices.Contains(l.Namespaces, d.Name) })
			return err
		},
		func() (err error) {
			d.Cells, err = v.notebook(ctx, d.Name)
			return err
		})
	s := &screen{Title: "Namespace " + d.Name, Command: command("repl", d.Name), Every: normalRefresh, Data: d}
	if d.IsObject() {
		s.Command = command("ns show", d.Name)
	}
	return s, err
}

// loadContent loads the declarations of the namespace, and previews of one page of its variables.
func (d *namespaceData) loadContent(ctx context.Context, v *visit, ns *tasks.Namespace) (err error) {
	d.Info, err = ns.Show(ctx)
	if errors.Is(err, tasks.ErrNotFound) { // the page still offers to run the first cell
		return nil
	}
	if err != nil {
		return err
	}
	d.Declarations = declarationText(d.Info.Declarations)
	list, err := paginate(v, address("namespace", "name", d.Name), d.Info.Variables)
	if err != nil {
		return err
	}
	d.Variables.Pager = list.Pager
	key := address("variables", "ns", d.Name, "created", d.Info.Created.UnixNano(), "version", d.Info.Version, "from", list.Pager.First)
	d.Variables.Rows, err = cached(ctx, v.account, key, longTTL, func(ctx context.Context) ([]variableRow, error) {
		return previewVariables(ctx, ns, list.Rows)
	})
	return err
}

// declarationText returns declarations as Go source, with the imports first. The Source of an
// import is its path.
func declarationText(list []tasks.DeclarationInfo) string {
	var imports, others strings.Builder
	for _, d := range list {
		switch {
		case d.Kind != "import":
			fmt.Fprintf(&others, "\n%s\n", strings.TrimSpace(d.Source))
		case d.Name == path.Base(d.Source):
			fmt.Fprintf(&imports, "import %q\n", d.Source)
		default:
			fmt.Fprintf(&imports, "import %s %q\n", d.Name, d.Source)
		}
	}
	return clip(strings.TrimSpace(imports.String()+others.String()), maxText)
}

func (d *namespaceData) loadHistory(ctx context.Context, ns *tasks.Namespace) error {
	history, err := ns.History(ctx)
	if err != nil {
		return err
	}
	changes, err := ns.Changes(ctx)
	for _, version := range history {
		row := versionRow{NamespaceVersion: version}
		if i := slices.IndexFunc(changes, func(c tasks.VersionChanges) bool { return c.Version == version.Number }); i >= 0 {
			row.Changes = &changes[i]
		}
		d.History = append(d.History, row)
	}
	return err
}

func restoreNamespace(ctx context.Context, v *visit) (next, message string, err error) {
	version, err := v.number("version")
	message = fmt.Sprintf("Version %d is restored, as a new version.", version)
	if err == nil {
		err = v.client.Namespace(v.arg("name")).Restore(withWarnings(ctx, &message), uint64(version))
	}
	return address("namespace", "name", v.arg("name")), message, err
}

func forkNamespace(ctx context.Context, v *visit) (next, message string, err error) {
	from, to := v.arg("name"), strings.TrimSpace(v.arg("to"))
	message = "This is a copy of " + from + "."
	if err := v.client.Namespace(from).Fork(withWarnings(ctx, &message), to); err != nil {
		return address("namespace", "name", from), "", err
	}
	return address("namespace", "name", to), message, nil
}

// withWarnings returns a context whose requests append their warnings to the message of an action.
func withWarnings(ctx context.Context, message *string) context.Context {
	return warning.To(ctx, func(text string) { *message += " Note: " + text + "." })
}
