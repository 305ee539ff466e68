//! `export`: writes JSON lines from a snapshot of the cluster, if the user may take one.
