package api

// KindDefragment is the Operation.Kind with which a volume's scattered data is put back in order.
const KindDefragment = "defragment"
