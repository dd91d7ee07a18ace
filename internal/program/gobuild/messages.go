package gobuild

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/constant"
	"go/types"
	"slices"
	"strings"

	"farm/internal/base/text/jsonfit"
)

// A method sends a message with farm.Send(ns, method, args...), or with a chain that begins with
// farm.To and ends with Send. It names the method by an expression such as (*Account).Deposit, or
// as text. The compiler cannot check such a call, because the method and the arguments have the
// type any. This file checks it at the time of the build.

// Messages is what the source of a package shows about its messages.
type Messages struct {
	// Warnings name the messages that give their method as text, and do not fit the package's
	// method of that name. They are no errors, because the text can mean a method of another
	// program.
	Warnings []string
	// HasBindings reports whether the package uses replies or named timers.
	HasBindings bool
}

// CheckMessages compares the messages in the package with their methods. The error is a
// *CompileError if a message does not fit its method expression. The check skips each message whose
// types the source does not show, because the runtime checks each message again.
func (p *Package) CheckMessages(ctx context.Context) (Messages, error) {
	paths := importPaths(p.Files...)
	importsFarm := slices.Contains(paths, p.runtimePath) || slices.Contains(paths, libraryPath)
	maySend := p.hasText("Send") || p.hasText("CancelTimer")
	if !importsFarm || !maySend {
		return Messages{}, nil
	}
	c := messageChecker{p: p, methods: p.Methods()}
	var err error
	if c.userPkg, c.info, err = p.checkBodies(ctx); err != nil {
		return Messages{}, err
	}
	for _, f := range p.Files {
		for n := range ast.Preorder(f.Syntax) {
			c.visit(n)
		}
	}
	if len(c.errors) == 0 {
		return c.Messages, nil
	}
	if err := p.Check(ctx); err != nil { // the compiler's errors can be the cause
		return Messages{}, err
	}
	return Messages{}, &CompileError{Output: strings.Join(c.errors[:min(len(c.errors), maxErrorLines)], "\n")}
}

func (s *Source) hasText(text string) bool {
	return slices.ContainsFunc(s.Files, func(f *File) bool { return bytes.Contains(f.Text, []byte(text)) })
}

// messageChecker collects the findings of CheckMessages.
type messageChecker struct {
	p       *Package
	userPkg *types.Package // the user's package
	info    *types.Info
	methods []string
	errors  []string
	Messages
}

func (c *messageChecker) visit(n ast.Node) {
	switch n := n.(type) {
	case *ast.ExprStmt:
		if c.isFarmType(c.info.TypeOf(n.X), "Message") && c.callee(n.X) != "" {
			c.report(&c.errors, n, errors.New("the message is not used: end it with Send"))
		}
	case *ast.CallExpr:
		const isReply, isNoReply = true, false
		switch name := c.callee(n); {
		case name == "Send" && len(n.Args) >= 2:
			c.checkCall(n, n.Args[1], n.Args[2:], isNoReply)
		case name == "Message.Send" && len(n.Args) >= 1:
			c.checkCall(n, n.Args[0], n.Args[1:], isNoReply)
			c.checkResult(n)
		case name == "Message.Reply" && len(n.Args) >= 1:
			c.checkCall(n, n.Args[0], n.Args[1:], isReply)
			c.HasBindings = true
		case name == "Message.Named", name == "CancelTimer":
			c.HasBindings = true
		}
	}
}

func (c *messageChecker) report(list *[]string, at ast.Node, err error) {
	*list = append(*list, fmt.Sprintf("%s: %v", c.p.Fset.Position(at.Pos()), err))
}

// callee returns a name such as "Send" or "Message.Send" for a call into package farm, and "" for
// any other expression.
func (c *messageChecker) callee(x ast.Expr) string {
	call, isCall := x.(*ast.CallExpr)
	if !isCall {
		return ""
	}
	name, _ := call.Fun.(*ast.Ident)
	selector, isSelector := call.Fun.(*ast.SelectorExpr)
	if isSelector {
		name = selector.Sel
	}
	fn, _ := c.info.Uses[name].(*types.Func)
	switch selection := c.info.Selections[selector]; {
	case fn == nil || fn.Pkg() == nil || fn.Pkg().Path() != c.p.runtimePath:
		return ""
	case selection == nil:
		return fn.Name()
	case selection.Kind() == types.MethodVal:
		return "Message." + fn.Name()
	}
	return ""
}

// isFarmType reports whether a type, which can be nil, is the one of package farm with a name.
func (c *messageChecker) isFarmType(t types.Type, name string) bool {
	named, isNamed := types.Unalias(t).(*types.Named)
	return isNamed && named.Obj().Name() == name && named.Obj().Pkg().Path() == c.p.runtimePath
}

// target is the method of a message.
type target struct {
	name   string
	sig    *types.Signature // without a context; nil if the source does not show the method
	isText bool             // the message names the method by a string, and not by a method expression
}

// targetOf finds the method that an expression names. The target is zero if only the running
// program can tell, as for a variable.
func (c *messageChecker) targetOf(x ast.Expr) (target, error) {
	if v := c.info.Types[x].Value; v != nil && v.Kind() == constant.String {
		return c.targetNamed(constant.StringVal(v))
	}
	selector, _ := ast.Unparen(x).(*ast.SelectorExpr)
	selection := c.info.Selections[selector]
	if selection == nil || selection.Kind() == types.FieldVal {
		return target{}, nil
	}
	fn, name := selection.Obj().(*types.Func), types.ExprString(x)
	switch {
	case selection.Kind() == types.MethodVal:
		return target{}, fmt.Errorf("%s is the method of one value, but a message names the type, as in (*T).%s", name, fn.Name())
	// An index with several steps means a method of an embedded field.
	case !fn.Exported(), len(selection.Index()) > 1, types.IsInterface(selection.Recv()):
		return target{}, fmt.Errorf("a message cannot call %s: use an exported method that a struct declares itself", name)
	}
	return target{name: name, sig: withoutContext(fn.Signature())}, nil
}

// targetNamed finds a method such as "Account.Deposit" in the package.
func (c *messageChecker) targetNamed(name string) (target, error) {
	t := target{name: name, isText: true}
	receiver, method, isMethod := strings.Cut(name, ".")
	declared := c.userPkg.Scope().Lookup(receiver)
	isReceiver := slices.ContainsFunc(c.methods, func(m string) bool { return strings.HasPrefix(m, receiver+".") })
	if !isMethod || declared == nil || !isReceiver { // the text can mean a function of a cell, or another program
		return t, nil
	}
	found, _, _ := types.LookupFieldOrMethod(declared.Type(), true, c.userPkg, method)
	fn, isFunc := found.(*types.Func)
	if !isFunc || !slices.Contains(c.methods, name) {
		return t, fmt.Errorf("the package has no method %s that a message can call", name)
	}
	t.sig = withoutContext(fn.Signature())
	return t, nil
}

// checkCall checks the method and the arguments of a message or a reply.
func (c *messageChecker) checkCall(call *ast.CallExpr, method ast.Expr, args []ast.Expr, isReply bool) {
	t, err := c.targetOf(method)
	if t.sig != nil && !call.Ellipsis.IsValid() {
		if err = c.checkArguments(t, args, isReply); err != nil {
			err = fmt.Errorf("the message does not fit %s: %w", t.name, err)
		}
	}
	if err == nil {
		return
	}
	if t.isText {
		c.report(&c.Warnings, method, err)
	} else {
		c.report(&c.errors, method, err)
	}
}

func (c *messageChecker) checkArguments(method target, args []ast.Expr, isReply bool) error {
	parameters := slices.Collect(method.sig.Params().Variables())
	switch takesReply := c.repliedType(method) != nil; {
	case len(parameters) > 0 && !isResolved(parameters[0].Type()): // it may be a context or a reply
		return nil
	case takesReply && !isReply:
		return errors.New("it takes a farm.Reply, so only the reply to a request can call it")
	case isReply && !takesReply:
		return errors.New("the method of a reply needs a farm.Reply as its first parameter")
	case isReply:
		parameters = parameters[1:]
	}
	fixed := len(parameters) // without a variadic parameter
	if method.sig.Variadic() {
		fixed--
	}
	hasTooMany := len(args) > fixed && !method.sig.Variadic()
	if len(args) < fixed || hasTooMany {
		return fmt.Errorf("the number of arguments is %d, but the method takes %d", len(args), fixed)
	}
	for i, x := range args {
		arg, paramType := c.info.Types[x], parameters[min(i, fixed)].Type()
		if list, isList := paramType.(*types.Slice); isList && i >= fixed {
			paramType = list.Elem()
		}
		if !mayFit(arg, paramType, method.isText) {
			return fmt.Errorf("argument %d has the type %s, but the method takes %s", i+1, typeText(arg.Type), typeText(paramType))
		}
	}
	return nil
}

// repliedType returns T if the first parameter of a method is a farm.Reply[T], and otherwise nil.
func (c *messageChecker) repliedType(t target) types.Type {
	if t.sig == nil || t.sig.Params().Len() == 0 {
		return nil
	}
	first := t.sig.Params().At(0).Type()
	if !c.isFarmType(first, "Reply") {
		return nil
	}
	return types.Unalias(first).(*types.Named).TypeArgs().At(0)
}

// replyOf returns the method in the call of Reply that precedes a call of Send in the same
// expression, or nil.
func (c *messageChecker) replyOf(x ast.Expr) ast.Expr {
	for strings.HasPrefix(c.callee(x), "Message.") {
		call := x.(*ast.CallExpr)
		if c.callee(call) == "Message.Reply" && len(call.Args) > 0 {
			return call.Args[0]
		}
		x = call.Fun.(*ast.SelectorExpr).X
	}
	return nil
}

// checkResult checks that the reply to a request takes the result of the requested method.
func (c *messageChecker) checkResult(send *ast.CallExpr) {
	replyMethod := c.replyOf(send)
	request, _ := c.targetOf(send.Args[0]) // checkCall reports the errors of both
	reply, _ := c.targetOf(replyMethod)
	wanted := c.repliedType(reply)
	emptyStruct := types.NewStruct(nil, nil) // a farm.Reply[struct{}] takes any result
	if request.sig == nil || request.isText || !isResolved(wanted) || types.Identical(wanted, emptyStruct) {
		return
	}
	var result types.Type = emptyStruct
	if values := jsonfit.Values(request.sig); len(values) > 0 {
		result = values[0].Type()
	}
	if isResolved(result) && !types.Identical(result, wanted) {
		c.report(&c.errors, replyMethod, fmt.Errorf("%s must take a farm.Reply[%s] for the result of %s", reply.name, typeText(result), request.name))
	}
}
