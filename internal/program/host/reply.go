package host

import (
	"errors"
	"fmt"
	"reflect"

	"farm/internal/program/protocol"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// A request is a message that wants a reply. The reply calls a method of the sender, whose first
// parameter is a farm.Reply[T] with the outcome. Package farm imports this package, so this file
// recognises and fills that struct through reflection.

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
		c.args, c.hasUnmarshaler = c.args[1:], c.hasUnmarshaler[1:]
		c.directArgs = nil // it was made for all parameters
	}
	return reply, nil
}

// setReply fills a farm.Reply.
func setReply(reply reflect.Value, outcome protocol.RequestEnd, result protocol.Dependency) error {
	reply.FieldByName("Request").SetString(outcome.Request)
	switch valueField := reply.FieldByName("Value"); {
	case outcome.Unanswered:
		reply.FieldByName("Err").Set(reflect.ValueOf(errors.New("the request has got no answer: " + outcome.Error)))
		reply.FieldByName("Unanswered").SetBool(true)
	case outcome.Error != "":
		reply.FieldByName("Err").Set(reflect.ValueOf(errors.New(outcome.Error)))
	case valueField.Type() == ignoredResult: // the reply does not want the result
	case len(result.Encoded) == 0:
		return fmt.Errorf("the request %s has succeeded without a result: take a farm.Reply[struct{}]", outcome.Request)
	default:
		if err := gotypes.Exact.DecodeAndWarn(codec.Codec{}, result.Encoded, 0, codec.Root{Value: valueField}, warnOfType); err != nil {
			return fmt.Errorf("the result of the request %s: %w", outcome.Request, err)
		}
	}
	return nil
}

// checkResult returns an error if the method of a reply cannot take the result of its request.
func checkResult(request, reply encodedCall) error {
	if !request.isTyped || !reply.function.IsValid() {
		return nil
	}
	valueField, _ := parametersIn(reply.function.Type())[0].FieldByName("Value")
	requestType := request.function.Type()
	result := ignoredResult
	if requestType.NumOut() > 0 && !isError(requestType.Out(0)) {
		result = requestType.Out(0)
	}
	if valueField.Type != ignoredResult && valueField.Type != result {
		return fmt.Errorf("%s must take a farm.Reply[%v] for the result of %s", reply.name, result, request.name)
	}
	return nil
}
