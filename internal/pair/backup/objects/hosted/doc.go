// Package hosted keeps backups on twok's own arbiter server: Handler is the server's side, and
// Client the agent's.
//
//	GET    /NAME/@backups/              204
//	GET    /NAME/@backups/FOLDER/       the listing: a JSON object on each line
//	GET    /NAME/@backups/FOLDER/FILE   200 or 404
//	PUT    /NAME/@backups/FOLDER/FILE   204, 409 if it exists, 507 if there is no room
//	DELETE /NAME/@backups/FOLDER/FILE   204
//
// # Invariants
//
//   - H1 The server admits whoever may use the record NAME, and nobody else.
//   - H2 The files lie in backups/NAME of the server's directory. No request takes a lock of the
//     records, and no failure reaches them.
//   - H3 An upload counts against the quota from before its first byte is read.
//   - H4 A transfer lasts as long as it advances, but it does not delay the server's stop.
//   - H5 The client believes only answers with httpcas.HeaderBackups, and changes nothing before it
//     has seen one. Another store would keep the object, or seem to be empty.
package hosted
