package farm

// SendWith sends a message with options and needs. The task has a Namespace and a Call, but no Inputs.
//
// Deprecated: Use To(namespace).With(options).Needing(n).Send(method, args...), where the options have no Namespace and no
// Call. With a method such as (*Account).Deposit instead of a text, the build refuses wrong arguments. See [Message].
func SendWith(t Task, n Needs, args ...any) string {
	return Message{task: t, needs: n}.send("SendWith", t.Call, args)
}
