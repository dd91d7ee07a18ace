package tasks

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"farm/api"
	"farm/internal/chunk/bundle"
	"farm/internal/text"
	"farm/internal/work/kinds"
	"farm/tasks/internal/conn"
)

// The parts of a map with Reuse. The farm decides which results fit. The client only avoids sending the files of such
// inputs, and describes the files that do not travel.

// checkReuse returns an error if the map asks for earlier results, but cannot get any.
func (m *mapper) checkReuse(ctx context.Context) error {
	switch {
	case !m.spec.Reuse:
		return nil
	case !m.spec.kind().Has(kinds.Bundles):
		return fmt.Errorf("%w: only programs and commands can reuse results", ErrInvalid)
	}
	return m.c.conn.CheckReuse(ctx)
}

// offer submits the calls of a group without sending files. It returns the calls that the farm has not accepted, with
// their parcels.
func (s *fileSender) offer(ctx context.Context) (calls []*api.Call, parcels []*parcel, err error) {
	copies := make([]*api.Call, len(s.calls))
	for i, call := range s.calls {
		copies[i] = proto.CloneOf(call)
	}
	accepted := make([]bool, len(copies))
	err = s.c.conn.DoAll(ctx, copies, func(i int, _ *api.Reply) { accepted[i] = true })
	if err != nil && !conn.RefusedFor(err, api.Reason_MISSING_CHUNKS) {
		return nil, nil, err
	}
	for i, p := range s.parcels {
		if !accepted[i] {
			calls = append(calls, s.calls[i])
		}
		switch {
		case p == nil:
		case accepted[i]:
			s.progress.add(p.size)
		default:
			parcels = append(parcels, p)
		}
	}
	return calls, parcels, nil
}

// loadDeclared reads the files that all inputs of a map with Here and Reuse depend on.
func (m *mapper) loadDeclared(ctx context.Context) (err error) {
	s := &m.spec
	var paths []string
	for _, name := range slices.Sorted(maps.Keys(s.Shared)) {
		paths = append(paths, s.Shared[name])
	}
	if program := m.template.Program(); travels(program) {
		paths = append(paths, program)
	}
	if s.Shell || s.Bash {
		programs, _ := scriptPrograms(s.Command)
		paths = append(paths, programs...)
	}
	if len(paths) == 0 && s.InputFiles == nil {
		return invalid(errors.New("with --here, --reuse compares only declared files, and the job has none: name them with --files, --attach or --file"))
	}
	if m.declared, err = hashFiles(ctx, nil, append(paths, namedScripts(s.Command)...)); err != nil {
		return fmt.Errorf("the shared files: %w", err)
	}
	return nil
}

// scriptEndings are the extensions of files that an interpreter runs.
var scriptEndings = []string{".awk", ".bash", ".jar", ".jl", ".js", ".lua", ".m", ".php", ".pl", ".py", ".r", ".rb", ".sed", ".sh"}

// namedScripts returns the scripts that a command line names, as in "python3 fit.py {}". Other files that it names
// can be its outputs, so they count only if the user declares them.
func namedScripts(command []string) (scripts []string) {
	words := strings.FieldsFunc(strings.Join(command, " "), func(r rune) bool { return strings.ContainsRune(" \t\n'\"`;=|&<>()", r) })
	for _, word := range slices.Compact(slices.Sorted(slices.Values(append(words, command...)))) {
		info, err := os.Stat(word)
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		isProgram := info.Mode()&0o111 != 0 && strings.HasPrefix(word, "./")
		if isProgram || slices.Contains(scriptEndings, strings.ToLower(filepath.Ext(word))) {
			scripts = append(scripts, word)
		}
	}
	return scripts
}

// declare adds the hash of all declared files to the submission of a map with Here and Reuse.
func (m *mapper) declare(ctx context.Context, msg *api.Submit) (err error) {
	paths, err := m.spec.InputFiles(m.batch[0])
	if err == nil {
		msg.Work.Declared, err = hashFiles(ctx, m.declared, paths)
	}
	if err != nil {
		return fmt.Errorf("the files of %s: %w", text.Input(m.first), err)
	}
	return nil
}

// hashFiles returns a hash of another one, and of the files and folders at some paths. They can have any size.
func hashFiles(ctx context.Context, other []byte, paths []string) ([]byte, error) {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%x %q\n", other, paths) // a hash has no errors
	sources := make([]bundle.Source, len(paths))
	for i, path := range paths {
		sources[i] = bundle.Source{Name: strconv.Itoa(i), Path: path, Project: true}
	}
	_, err := interruptible{ctx, dump(sources)}.WriteTo(h)
	if ctx.Err() != nil {
		return nil, conn.ContextError(ctx)
	}
	if err != nil {
		return nil, invalid(err)
	}
	return h.Sum(nil), nil
}

// dump writes the description and the content of files.
type dump []bundle.Source

func (d dump) WriteTo(w io.Writer) (int64, error) { return bundle.Dump(w, d...) }
