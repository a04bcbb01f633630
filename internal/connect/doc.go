// Package connect opens connections between distant sites, where a handshake takes long and a
// packet may be lost. It sends no request, so nothing is repeated (P1).
//
//   - [Dial] does not wait for the kernel to repeat a lost SYN, and still takes a late answer.
//   - [Spares] are connections that were opened ahead of the calls that will use them.
package connect
