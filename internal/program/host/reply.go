package host

import (
	"errors"
	"fmt"
	"reflect"

	"farm/internal/program/protocol"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// ReplyMark is the type of the first field of each farm.Reply.
type ReplyMark struct{}

// ignoredResult is the type of the value in a reply that does not read it.
var ignoredResult = reflect.TypeFor[struct{}]()

func isReplyType(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() > 0 && t.Field(0).Type == reflect.TypeFor[ReplyMark]()
}

func takesReply(parameters []reflect.Type) bool {
	return len(parameters) > 0 && isReplyType(parameters[0])
}

// takeReply removes a first farm.Reply from the parameters that arguments can set, and returns it.
// A method has this parameter exactly if its call is a reply.
func (c *caller) takeReply(isReply bool) (reply reflect.Value, err error) {
	switch hasParameter := len(c.args) > 0 && isReplyType(c.args[0].Type()); {
	case hasParameter && !isReply:
		return reply, errors.New("it takes a farm.Reply, so only the reply to a request can call it")
	case isReply && !hasParameter:
		return reply, errors.New("the method of a reply needs a farm.Reply as its first parameter")
	case isReply:
		reply = c.args[0]
		c.args, c.methods, c.directArgs = c.args[1:], c.methods[1:], nil
	}
	return reply, nil
}

// setReply fills a farm.Reply.
func setReply(reply reflect.Value, end protocol.RequestEnd, result protocol.Dependency) error {
	reply.FieldByName("Request").SetString(end.Request)
	switch to := reply.FieldByName("Value"); {
	case end.Unanswered:
		reply.FieldByName("Err").Set(reflect.ValueOf(errors.New("the request has got no answer: " + end.Error)))
		reply.FieldByName("Unanswered").SetBool(true)
	case end.Error != "":
		reply.FieldByName("Err").Set(reflect.ValueOf(errors.New(end.Error)))
	case to.Type() == ignoredResult: // the reply does not want the result
	case len(result.Encoded) == 0:
		return fmt.Errorf("the request %s has succeeded without a result: take a farm.Reply[struct{}]", end.Request)
	default:
		if err := gotypes.Exact.DecodeAndWarn(codec.Codec{}, result.Encoded, 0, codec.Root{Value: to}, warnOfType); err != nil {
			return fmt.Errorf("the result of the request %s: %w", end.Request, err)
		}
	}
	return nil
}

// checkResult returns an error if the method of a reply cannot take the result of its request.
func checkResult(request, reply encodedCall) error {
	if !request.isTyped || !reply.function.IsValid() {
		return nil
	}
	wanted, _ := parametersIn(reply.function.Type())[0].FieldByName("Value")
	result, t := ignoredResult, request.function.Type()
	if t.NumOut() > 0 && !isError(t.Out(0)) {
		result = t.Out(0)
	}
	if wanted.Type != ignoredResult && wanted.Type != result {
		return fmt.Errorf("%s must take a farm.Reply[%v] for the result of %s", reply.name, result, request.name)
	}
	return nil
}
