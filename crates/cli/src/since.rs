//! The value of `--since`.

use chrono::{DateTime, Days, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, TimeZone};
use libqdevice::report::Moment;

/// Parses a time that lies before `now`, in the time zone of `now`.
pub(crate) fn parse<Z: TimeZone>(text: &str, now: &DateTime<Z>) -> Result<Moment, String> {
    let text = text.trim();
    let moment = if let Some(duration) = duration(text) {
        now.clone().checked_sub_signed(duration)
    } else {
        // If the clocks were put back, the earlier of the two times shows more.
        let local = local_time(text, now.naive_local());
        local.and_then(|local| now.timezone().from_local_datetime(&local).earliest())
    };
    match moment {
        Some(moment) if moment > *now => Err("This time is in the future".to_owned()),
        Some(moment) => Ok(Moment(moment.timestamp_millis().try_into().unwrap_or(0))),
        None => Err(
            "Give a duration such as 30m, 12h or 7d, or a local time such as 03:00, yesterday, \
             2027-01-05 or \"2027-01-05 03:00\""
                .to_owned(),
        ),
    }
}

fn duration(text: &str) -> Option<TimeDelta> {
    let units = [("s", 1), ("m", 60), ("h", 3_600), ("d", 86_400)];
    units.into_iter().find_map(|(unit, seconds)| {
        let number: u32 = text.strip_suffix(unit)?.parse().ok()?;
        TimeDelta::try_seconds(i64::from(number) * seconds)
    })
}

fn local_time(text: &str, now: NaiveDateTime) -> Option<NaiveDateTime> {
    let (day, time) = text.split_once([' ', 'T']).unwrap_or((text, "00:00"));
    if let Some(day) = day_of(day, now.date()) {
        return Some(day.and_time(time_of(time)?));
    }
    // At two in the morning, 23:00 means last night.
    let today = now.date().and_time(time_of(text)?);
    today.checked_sub_days(Days::new((today > now).into()))
}

fn day_of(text: &str, today: NaiveDate) -> Option<NaiveDate> {
    match text {
        "today" => Some(today),
        "yesterday" => today.pred_opt(),
        _ => text.parse().ok(),
    }
}

fn time_of(text: &str) -> Option<NaiveTime> {
    text.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_durations_and_local_times() {
        let at = |text: &str| DateTime::parse_from_rfc3339(&format!("2027-01-{text}+02:00"));
        let now = at("05T02:30:00").unwrap();
        for (text, expected) in [
            ("90m", "05T01:00:00"),
            ("2d", "03T02:30:00"),
            ("02:00", "05T02:00:00"),
            ("3:00", "04T03:00:00"),
            ("yesterday", "04T00:00:00"),
            ("yesterday 23:00", "04T23:00:00"),
            ("2027-01-02", "02T00:00:00"),
            ("2027-01-02 03:04:05.125", "02T03:04:05.125"),
            ("2027-01-02T03:04", "02T03:04:00"),
        ] {
            let expected = at(expected).unwrap().timestamp_millis().unsigned_abs();
            assert_eq!(parse(text, &now), Ok(Moment(expected)), "{text}");
        }
        for text in ["", "5", "-1h", "25:00", "2027-01-06", "4294967295d", "soon"] {
            assert!(parse(text, &now).is_err(), "{text}");
        }
    }
}
