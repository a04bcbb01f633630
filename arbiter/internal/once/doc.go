// Package once sends the one HTTP request of a store's call, and knows whether it may have reached
// the store. What a status means is each store's own table.
//
// # Invariants
//
//  1. A request has an HTTP/1 connection of its own, so net/http has nothing to replay.
//  2. A [Trip] sends at most one request, whichever library asks it for more.
//  3. Once a write had a connection, no transport error is taken for "not applied".
package once
