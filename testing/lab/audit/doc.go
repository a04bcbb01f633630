// Package audit checks the rule of docs/design/node-loss.md by the API server's audit log. It
// shares no code with the controller.
//
// Without proof that a node is off, the controller deletes only pods that it has created, changes no
// label or owner of another pod, and sets no taint or condition on the Node. It creates a pod only
// for CoreDNS, or if the label of that pod or its namespace asks for one.
package audit
