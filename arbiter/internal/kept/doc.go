// Package kept reaches the store of a register for other objects than the record. It keeps its
// connections alive, so net/http may repeat a request, and no register may use it.
package kept
