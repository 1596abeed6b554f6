// Package ledger tracks which messages were confirmed and delivered, in order to count losses and
// duplicates. Each message body starts with a Stamp that identifies its run, publisher, sequence
// number and send time. Each publisher's records have their own lock. Body makes bodies without a
// stamp, whose whole content can be verified.
package ledger
