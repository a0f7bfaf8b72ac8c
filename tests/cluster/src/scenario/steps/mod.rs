//! Steps and checks that scenarios of several files share.

pub(super) mod administrator;
pub(super) mod arbiters;
pub(super) mod commands;
pub(super) mod doctor;
pub(super) mod partitions;
pub(super) mod timing;
