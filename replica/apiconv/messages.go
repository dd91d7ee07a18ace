package apiconv

import (
	"farm/internal/api"
	"farm/internal/base/text"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A message is a task that one namespace sends to another. ListMessages tells a client whether the
// messages that its work has caused are still due, that is, unfinished, and which ones have failed.
// The client asks in two ways: by origins, which are its own tasks that have caused messages, and
// by the namespaces that receive messages.

// Limits of ListMessages.
const (
	maxFailedMessages = 100     // failed messages in an answer
	maxFileMessages   = 200     // messages with files in an answer
	maxMessageError   = 4 << 10 // bytes of the text of each error
)

// listMessages returns a view of the messages that are due or have failed, for the token with the
// given ID.
func listMessages(req *api.ListMessages, by string) View {
	return func(s *scheduler.State) *api.Reply {
		if len(req.GetOrigins())+len(req.GetNamespaces()) > MaxListed {
			return ErrorReply(api.Code_LIMIT, "one request can ask for the messages of %d tasks or namespaces", MaxListed)
		}
		token := s.Token(by)
		list := &api.MessageList{}
		for _, origin := range req.GetOrigins() {
			if token != nil && !token.Unrestricted() && token.CoversTask(s.Task(origin)).Code != record.OK {
				return ErrorReply(api.Code_DENIED, "token %s does not apply to task %s", by, origin)
			}
			addMessagesFrom(list, s, origin, token)
		}
		if list.Due > 0 { // count the due messages that wait in farm.Wait
			list.Blocked = uint64(s.MessageQueries().Blocked(req.GetOrigins()))
		}
		addMessagesWithFiles(list, req, s.MessageQueries(), token)
		for _, namespace := range req.GetNamespaces() {
			if s.PermitsNamespace(by, namespace).Code != record.OK {
				continue
			}
			// Messages do not matter to readers while a loop hides the effects of unfinished tasks.
			if hidesTasks := addUnfinishedSteps(list, s, namespace); !hidesTasks {
				addMessagesTo(list, s, namespace, token)
			}
		}
		return &api.Reply{Result: &api.Reply_Messages{Messages: list}}
	}
}

// addMessagesFrom adds the due and the failed messages that a task has caused.
func addMessagesFrom(list *api.MessageList, s *scheduler.State, origin string, token *record.Token) {
	due, failed, hasExpiredFailure := s.MessagesFrom(origin, maxFailedMessages-len(list.Failed))
	list.Due += uint64(due)
	addFailedMessages(list, failed, token)
	if hasExpiredFailure && len(list.Failed) < maxFailedMessages {
		list.Failed = append(list.Failed, namelessFailure("the farm no longer keeps this failed message of task "+origin))
	}
}

// addMessagesTo adds at most one due and one failed message of a receiving namespace.
func addMessagesTo(list *api.MessageList, s *scheduler.State, namespace string, token *record.Token) {
	isDue, failed := s.MessagesTo(namespace, min(1, maxFailedMessages-len(list.Failed)))
	if isDue {
		list.Due++
	}
	addFailedMessages(list, failed, token)
}

// addMessagesWithFiles adds one page of the messages of a step or part that have created files, if
// the request asks for them. It leaves out those that the token does not see.
func addMessagesWithFiles(list *api.MessageList, req *api.ListMessages, queries scheduler.MessageQueries, token *record.Token) {
	var messages []*record.Task
	var cursor string
	switch {
	case req.GetFilesOfStep() != "":
		messages, cursor = queries.FilesOfStep(req.FilesOfStep, string(req.FilesFrom), maxFileMessages)
	case req.GetFilesOfPart() != "":
		messages, cursor = queries.FilesOfPart(req.FilesOfPart, string(req.FilesFrom), maxFileMessages)
	}
	for _, task := range messages {
		if token != nil && !token.Sees(task.Scope()) {
			continue
		}
		desc := &api.Task{Id: task.ID, Namespace: task.Namespace, State: task.State.String(), Discarded: Task(task).Discarded}
		if files := task.OutputFiles(); files != nil {
			desc.Files = &api.Manifest{Size: files.Size}
		}
		list.WithFiles = append(list.WithFiles, desc)
	}
	// The cursor names a namespace, which a token that sees no task must not learn.
	if len(list.WithFiles) > 0 {
		list.NextFiles = []byte(cursor)
	}
}

// addFailedMessages adds what a token may know about failed messages. The token is nil in an open
// farm.
func addFailedMessages(list *api.MessageList, failed []*record.Task, token *record.Token) {
	for _, task := range failed {
		// A token can cause messages that it does not see, because a deployed method sends with the
		// rights of its deployment.
		if token != nil && !token.Sees(task.Scope()) {
			list.Failed = append(list.Failed, namelessFailure("the token does not apply to this failed message"))
			continue
		}
		desc := &api.Task{Id: task.ID, Namespace: task.Namespace, State: task.State.String()}
		if e := Task(task).Error; e != nil {
			desc.Error = &api.TaskError{Kind: e.Kind, Message: text.Clip(text.Message(e), maxMessageError)}
		}
		list.Failed = append(list.Failed, desc)
	}
}

// namelessFailure returns a placeholder for a failed message that the answer cannot name.
func namelessFailure(reason string) *api.Task {
	return &api.Task{State: record.Failed.String(), Error: &api.TaskError{Kind: "error", Message: reason}}
}
