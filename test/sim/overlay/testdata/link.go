package link

// SimBatchBytes takes the place of batchBytes when a batch is packed.
var SimBatchBytes = batchBytes
