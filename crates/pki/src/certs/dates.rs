//! Dates of certificates.
//!
//! A date is a [`DateTime`] in UTC, because a [`Timestamp`] ends a day before 9999-12-31 23:59:59,
//! which is the end of a certificate that never expires. [RFC 5280, 4.1.2.5]

use jiff::civil::{DateTime, datetime};
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};
use openssl::asn1::{Asn1Time, Asn1TimeRef};
use openssl::error::ErrorStack;

/// A number of days of 24 hours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Days(u32);

impl Days {
    /// Creates a period of this number of days.
    #[must_use]
    pub const fn new(days: u32) -> Self {
        Self(days)
    }

    /// Returns the length of the period.
    #[must_use]
    pub fn duration(self) -> SignedDuration {
        SignedDuration::from_hours(i64::from(self.0) * 24)
    }
}

/// Returns the date and time of `moment` in UTC.
#[must_use]
pub fn utc(moment: Timestamp) -> DateTime {
    Offset::UTC.to_datetime(moment)
}

const EPOCH: DateTime = datetime(1970, 1, 1, 0, 0, 0, 0);

/// Converts seconds since 1970 to a date in UTC. A value out of range becomes the latest date.
#[must_use]
pub fn utc_from_seconds(seconds: i64) -> DateTime {
    EPOCH
        .checked_add(SignedDuration::from_secs(seconds))
        .unwrap_or(DateTime::MAX)
}

pub(super) fn from_asn1(time: &Asn1TimeRef) -> Result<DateTime, ErrorStack> {
    let since = to_asn1(EPOCH)?.diff(time)?;
    let seconds = i64::from(since.days) * 24 * 60 * 60 + i64::from(since.secs);
    Ok(utc_from_seconds(seconds))
}

pub(crate) fn to_asn1(date: DateTime) -> Result<Asn1Time, ErrorStack> {
    Asn1Time::from_str_x509(&date.strftime("%Y%m%d%H%M%SZ").to_string())
}
