// Package notify posts messages to a webhook, and calls the URL of a dead man's switch. The agent
// and the watcher decide what to say.
//
//	outbox := notify.NewOutbox(func() notify.Hook { return hook }, log)
//	go outbox.Run(ctx)
//	outbox.Add(notify.Message{Event: notify.NodeLost, Text: "Node a is lost."}.Stamped())
//
// # Invariants
//
//  1. A URL is a secret. It is read from its file for each call. No
//     error repeats a part of it. A server's response is returned without the URL's words.
//  2. A redirect is not followed, because it would pass the message on, or drop it.
//  3. Outbox.Add never waits. Messages are sent in order, and each is retried for an hour at most.
//     One that the server rejects for its content is given up at once.
//  4. A message whose response is lost is sent again, so it can arrive twice.
package notify
