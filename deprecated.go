package farm

// SendWith sends a message with options and needs. The task has a Namespace and a Call, but no Inputs.
//
// Deprecated: Use [To] with [Message.After], [Message.With] and [Message.Needing]. The build then checks the message.
func SendWith(t Task, n Needs, args ...any) string {
	return Message{task: t, needs: n}.send("SendWith", t.Call, args)
}
