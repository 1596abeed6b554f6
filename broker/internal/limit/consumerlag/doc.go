// Package consumerlag decides when the publishers of a queue wait for its consumers.
//
// When processors or links are saturated, a client's share of them follows its window. Publishers
// with 4,000 messages in flight then outrun consumers with a credit of 400, whose acknowledgements
// and deliveries wait their turn in every process on the way. To the leader, such consumers look like
// ones that are slow by themselves, and waiting for those would defeat the purpose of a queue.
//
// A Governor tells them apart by a trial. When consumers fall behind, it stops the publishers
// briefly. If deliveries become much faster, it paces the publishers by the deliveries for as long as
// the gain lasts. Otherwise it leaves them alone, and tries less and less often.
//
// The package has no clock and no goroutine, and takes no other lock under its own.
package consumerlag
