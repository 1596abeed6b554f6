// Package fairshare divides slots, bytes or time among owners, so that one owner cannot hold all of
// them while another needs some. It starts no goroutine. Evictions run under the lock of Slots, so
// none runs after its Slot was released.
package fairshare
