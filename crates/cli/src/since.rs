//! The values of `--since` and `--until`: the times that we print, and those of `journalctl`.

use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::strtime;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp, ZonedDateTime};
use libqdevice::report::Moment;

/// Parses a time. Without a zone, it is in that of `now`.
pub(crate) fn parse(text: &str, now: &ZonedDateTime) -> Result<Moment, String> {
    let text = text.trim();
    let time = relative(text, now).or_else(|| absolute(text, now));
    let time = time.ok_or(
        "Give a duration such as 12h or \"1 hour ago\", or a time such as 03:00, yesterday, \
         2027-01-05 or \"2027-01-05 03:00:00 UTC\"",
    )?;
    Ok(Moment(time.as_millisecond().try_into().unwrap_or(0)))
}

fn relative(text: &str, now: &ZonedDateTime) -> Option<Timestamp> {
    if text == "now" {
        return Some(now.timestamp());
    }
    if text.contains(':') {
        // The library would take 02:00:07 for a duration.
        return None;
    }
    let span: Span = text.parse().ok()?;
    // Without a sign, a duration also means the past.
    let span = if text.starts_with('+') {
        span
    } else {
        span.abs().negate()
    };
    Some(now.checked_add(span).ok()?.timestamp())
}

fn absolute(text: &str, now: &ZonedDateTime) -> Option<Timestamp> {
    if let Some(seconds) = text.strip_prefix('@') {
        return Timestamp::from_second(seconds.parse().ok()?).ok();
    }
    if let Ok(time) = text.parse() {
        return Some(time);
    }
    let mut words: Vec<&str> = text.split_whitespace().collect();
    let is_weekday = |word| {
        ["%a", "%A"]
            .iter()
            .any(|it| strtime::parse(it, word).is_ok())
    };
    if words.len() > 1 && is_weekday(words[0]) {
        words.remove(0);
    }
    let named = words.last().and_then(|word| zone(word, now));
    if named.is_some() {
        words.pop();
    }
    let zone = named.unwrap_or_else(|| now.time_zone().clone());
    let local = local_time(&words, zone.to_datetime(now.timestamp()))?;
    // In the hour that repeats when the clocks go back, this is the earlier moment.
    zone.to_ambiguous_timestamp(local).compatible().ok()
}

/// Parses `+0100`, `+01:00`, `UTC`, `Europe/Prague`, or an abbreviation of the local zone.
fn zone(word: &str, now: &ZonedDateTime) -> Option<TimeZone> {
    let mut formats = ["%z", "%:z"].into_iter();
    if let Some(offset) = formats.find_map(|format| strtime::parse(format, word).ok()?.offset()) {
        return Some(TimeZone::fixed(offset));
    }
    let local = now.time_zone();
    let changes = local.preceding(now.timestamp()).take(2);
    for change in changes {
        if change.abbreviation() == word {
            return Some(TimeZone::fixed(change.offset()));
        }
    }
    if local.to_offset_info(now.timestamp()).abbreviation() == word {
        return Some(TimeZone::fixed(now.offset()));
    }
    if word.eq_ignore_ascii_case("UTC") {
        return Some(TimeZone::UTC);
    }
    TimeZone::get(word).ok()
}

fn local_time(words: &[&str], now: DateTime) -> Option<DateTime> {
    match words {
        [day, time] => Some(day_of(day, now.date())?.to_datetime(time_of(time)?)),
        [word] => {
            if let Some(day) = day_of(word, now.date()) {
                return Some(day.to_datetime(Time::midnight()));
            }
            if let Some((day, time)) = word.split_once('T') {
                return local_time(&[day, time], now);
            }
            // At two in the morning, 23:00 means last night.
            let time = time_of(word)?;
            let day = if time > now.time() {
                "yesterday"
            } else {
                "today"
            };
            Some(day_of(day, now.date())?.to_datetime(time))
        }
        _ => None,
    }
}

fn day_of(text: &str, today: Date) -> Option<Date> {
    match text {
        "today" => Some(today),
        "yesterday" => today.yesterday().ok(),
        "tomorrow" => today.tomorrow().ok(),
        _ => Date::strptime("%Y-%m-%d", text).ok(),
    }
}

fn time_of(text: &str) -> Option<Time> {
    let mut formats = ["%H:%M", "%H:%M:%S%.f"].into_iter();
    formats.find_map(|format| Time::strptime(format, text).ok())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::words;
    use qdevice_system::clock;

    fn in_prague(utc: &str) -> ZonedDateTime {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let time: Timestamp = format!("{utc}Z").parse().unwrap();
        time.to_zoned_datetime(zone)
    }

    fn moment(utc: &str) -> Moment {
        Moment(in_prague(utc).timestamp().as_millisecond().unsigned_abs())
    }

    #[test]
    fn reads_our_times_and_those_of_journalctl() {
        let now = in_prague("2027-01-05T01:30:00");
        for (text, expected) in [
            ("now", "05T01:30:00"),
            ("90m", "05T00:00:00"),
            ("2d", "03T01:30:00"),
            ("-1h", "05T00:30:00"),
            ("+1h", "05T02:30:00"),
            ("-1h30min", "05T00:00:00"),
            ("1 hour ago", "05T00:30:00"),
            ("10 min ago", "05T01:20:00"),
            ("2 days ago", "03T01:30:00"),
            ("02:00", "05T01:00:00"),
            ("3:00", "04T02:00:00"),
            ("02:00:07", "05T01:00:07"),
            ("01:00 UTC", "05T01:00:00"),
            ("today", "04T23:00:00"),
            ("tomorrow", "05T23:00:00"),
            ("yesterday", "03T23:00:00"),
            ("yesterday UTC", "04T00:00:00"),
            ("yesterday 23:00", "04T22:00:00"),
            ("2027-01-02", "01T23:00:00"),
            ("2027-01-02 03:04:05.125", "02T02:04:05.125"),
            ("2027-01-02T03:04", "02T02:04:00"),
            ("2027-01-02T03:04:05Z", "02T03:04:05"),
            ("2027-01-02 03:04:05 UTC", "02T03:04:05"),
            ("2027-01-02 03:04:05 -0530", "02T08:34:05"),
            ("2027-01-02 03:04:05 +02:00", "02T01:04:05"),
            ("Sat 2027-01-02 03:04:05 CET", "02T02:04:05"),
            ("@1798761600", "01T00:00:00"),
        ] {
            let expected = moment(&format!("2027-01-{expected}"));
            assert_eq!(parse(text, &now), Ok(expected), "{text}");
        }
        let wrong = [
            "",
            "5",
            "25:00",
            "4294967295d",
            "soon",
            "UTC",
            "03:00 Mars",
            "@",
        ];
        for text in wrong {
            assert!(parse(text, &now).is_err(), "{text}");
        }
    }

    #[test]
    fn repeated_hour_is_the_earlier_one() {
        let now = in_prague("2026-10-26T12:00:00");
        for (zone, utc) in [("", "00:30"), ("CEST", "00:30"), ("CET", "01:30")] {
            let parsed = parse(&format!("2026-10-25 02:30 {zone}"), &now);
            assert_eq!(parsed, Ok(moment(&format!("2026-10-25T{utc}"))), "{zone}");
        }
    }

    #[test]
    fn accepts_what_we_print() {
        let now = in_prague("2027-01-05T01:30:00");
        let at = moment("2026-07-01T10:20:30");
        for text in [clock::time_text(at), words::local(at)] {
            assert_eq!(parse(&text, &now), Ok(at), "{text}");
        }
    }
}
