package farmtest

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os/exec"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"farm"
	"farm/internal/program/host"
	"farm/internal/value/schema"
)

// ErrNotFound is the error of [Farm.Read] for a missing object.
var ErrNotFound = errors.New("not found")

// Read is like [Farm.Call] for a method that only reads its object. It creates no object, and
// delivers no message. The test fails if the method lacks the line //farm:read in its comment,
// changes a field, or sends a message.
func (f *Farm) Read(namespace string, method any, args ...any) (result any, err error) {
	f.t.Helper()
	name := f.methodName(namespace, method)
	f.checkReadMark(name)
	if f.objects[namespace] == nil {
		return nil, fmt.Errorf("%w: there is no object %s", ErrNotFound, namespace)
	}
	object := f.objectFor(&delivery{Message: Message{Task: farm.Task{Namespace: namespace, Call: name}}})
	f.must(object.Store()) // the test may have changed the fields through Object
	recording := &host.Recording{Namespace: namespace, Attempt: 1, Args: map[string]string{}}
	maps.Copy(recording.Args, f.Args)
	call := host.TestCall{Method: name, Arguments: args}
	var returned reflect.Value
	changed := object.Changed(func() {
		record(recording, func() { returned, err = call.Run(object.Pointer()) })
	})
	f.must(object.Load()) // undo any change
	if len(changed) > 0 {
		const remedy = "work on a clone; append and proto.Marshal also write to their argument"
		f.t.Fatalf("farmtest: %s has changed the field %s, which a read must not do: "+remedy, name, strings.Join(changed, ", "))
	}
	if !recording.IsEmpty() {
		f.t.Fatalf("farmtest: %s has sent a message, cancelled a timer or removed its namespace, which a read must not do", name)
	}
	if returned.IsValid() {
		result = returned.Interface()
	}
	return result, err
}

// checkReadMark fails the test unless the comment of a method has the line //farm:read. That needs
// the source of the method. If the test binary runs without it, checkReadMark only logs that.
func (f *Farm) checkReadMark(method string) {
	f.t.Helper()
	if f.checkedReads[method] {
		return
	}
	_, name, _ := strings.Cut(method, ".")
	structType := reflect.TypeOf(f.receiverOf(method).Pointer()).Elem()
	marked, err := hasReadMark(structType, name)
	if err != nil {
		f.t.Logf("farmtest: cannot check that %s has the line %s: %v", method, schema.ReadMark, err)
	} else if !marked {
		f.t.Fatalf("farmtest: %s is not marked for reads: write the line %s above the method", method, schema.ReadMark)
	}
	f.checkedReads[method] = true
}

// hasReadMark reports whether the comment of a method has the line schema.ReadMark. It finds the
// source file through the line table of the test binary.
func hasReadMark(receiver reflect.Type, name string) (bool, error) {
	// Try the struct first: for a method with a value receiver, the pointer type has only a
	// generated wrapper without source.
	method, found := receiver.MethodByName(name)
	if !found {
		method, found = reflect.PointerTo(receiver).MethodByName(name)
	}
	if !found {
		return false, nil
	}
	path, line := runtime.FuncForPC(method.Func.Pointer()).FileLine(method.Func.Pointer())
	if !filepath.IsAbs(path) { // the binary was built with -trimpath
		dir, err := exec.Command("go", "list", "-find", "-f", "{{.Dir}}", strings.TrimSuffix(receiver.PkgPath(), "_test")).Output()
		if err != nil {
			return false, err
		}
		path = filepath.Join(strings.TrimSpace(string(dir)), filepath.Base(path))
	}
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, path, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return false, err
	}
	isMark := func(c *ast.Comment) bool { return strings.TrimSpace(c.Text) == schema.ReadMark }
	for _, decl := range file.Decls {
		function, ok := decl.(*ast.FuncDecl)
		// Earlier types in the file can have a method of the same name, so compare the line too.
		if ok && function.Name.Name == name && fset.Position(decl.End()).Line >= line {
			return function.Doc != nil && slices.ContainsFunc(function.Doc.List, isMark), nil
		}
	}
	return false, fmt.Errorf("%s does not declare it", path)
}
