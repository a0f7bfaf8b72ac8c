//! The values of `--since` and `--until`: the times that we print, and those of `journalctl`.

use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::strtime;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp, ZonedDateTime};
use libqdevice::report::Moment;

/// The option to which a time belongs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bound {
    Since,
    Until,
}

/// A time as each option would take it. The two differ for an hour that is still to come today.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Given {
    pub(crate) as_since: Moment,
    as_until: Moment,
}

impl Given {
    pub(crate) fn parse(text: &str, now: &ZonedDateTime) -> Result<Self, String> {
        Ok(Self {
            as_since: parse(text, Bound::Since, now)?,
            as_until: parse(text, Bound::Until, now)?,
        })
    }

    /// Returns the time for `--until`. It means last night if `since` does and precedes it.
    pub(crate) fn until(self, since: Option<Self>) -> Moment {
        let is_last_night = |it: Self| it.as_since < it.as_until && it.as_since <= self.as_since;
        if since.is_some_and(is_last_night) {
            self.as_since
        } else {
            self.as_until
        }
    }
}

/// Parses a time. Without a zone, it is in that of `now`.
fn parse(text: &str, bound: Bound, now: &ZonedDateTime) -> Result<Moment, String> {
    let text = text.trim();
    let time = relative(text, now).or_else(|| absolute(text, bound, now));
    let time = time.ok_or(
        "Give a duration such as 12h, 30d or \"1 hour ago\", or a time such as 03:00, yesterday, \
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
    if span.get_months() != 0 || span.get_years() != 0 {
        // They have fixed lengths for systemd, which would give another time.
        return None;
    }
    // Without a sign, a duration also means the past.
    let span = if text.starts_with('+') {
        span
    } else {
        span.abs().negate()
    };
    Some(now.checked_add(span).ok()?.timestamp())
}

fn absolute(text: &str, bound: Bound, now: &ZonedDateTime) -> Option<Timestamp> {
    if let Some(seconds) = text.strip_prefix('@') {
        return Timestamp::from_second(seconds.parse().ok()?).ok();
    }
    if let Ok(time) = text.parse() {
        return Some(time);
    }
    let mut words: Vec<&str> = text.split_whitespace().collect();
    let mut formats = ["%a", "%A"].into_iter();
    let first = words.first()?;
    let weekday = formats.find_map(|format| strtime::parse(format, first).ok()?.weekday());
    if weekday.is_some() {
        words.remove(0);
    }
    let named = words.last().and_then(|word| zone(word, now));
    if named.is_some() {
        words.pop();
    }
    let zone = named.unwrap_or_else(|| now.time_zone().clone());
    let local = local_time(&words, bound, zone.to_datetime(now.timestamp()))?;
    if weekday.is_some_and(|day| day != local.weekday()) {
        return None;
    }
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

fn local_time(words: &[&str], bound: Bound, now: DateTime) -> Option<DateTime> {
    match words {
        // The journal prints no year, so this is the latest such day.
        [month, day, time] => {
            let in_year = |year| Date::strptime("%Y %b %d", format!("{year} {month} {day}")).ok();
            let mut days = [now.year(), now.year() - 1].into_iter().filter_map(in_year);
            Some(
                days.find(|day| *day <= now.date())?
                    .to_datetime(time_of(time)?),
            )
        }
        [day, time] => Some(day_of(day, now.date())?.to_datetime(time_of(time)?)),
        [word] => {
            if let Some(day) = day_of(word, now.date()) {
                return Some(day.to_datetime(Time::midnight()));
            }
            if let Some((day, time)) = word.split_once('T') {
                return local_time(&[day, time], bound, now);
            }
            // At two in the morning, --since 23:00 means last night.
            let time = time_of(word)?;
            let day = if bound == Bound::Since && time > now.time() {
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
        // The library would take the 27 of 27-01-05 for the year 27.
        _ if text.find('-') != Some(4) => None,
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
    use std::process::Command;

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
            ("Jan 05 02:00:00", "05T01:00:00"),
            ("@1798761600", "01T00:00:00"),
        ] {
            let expected = moment(&format!("2027-01-{expected}"));
            assert_eq!(parse(text, Bound::Since, &now), Ok(expected), "{text}");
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
            assert!(parse(text, Bound::Since, &now).is_err(), "{text}");
        }
    }

    #[test]
    fn until_a_later_hour_means_today() {
        let now = in_prague("2027-01-05T14:00:00");
        let until = parse("18:00", Bound::Until, &now);
        assert_eq!(until, Ok(moment("2027-01-05T17:00:00")));
        assert!(parse("08:00", Bound::Since, &now) < until);
    }

    #[test]
    fn until_follows_since_into_last_night() {
        let now = in_prague("2027-01-05T16:48:00");
        let given = |text| Given::parse(text, &now).unwrap();
        for (since, day) in [("18:30", 4), ("19:30", 5), ("08:00", 5), ("yesterday", 5)] {
            let until = given("19:00").until(Some(given(since)));
            assert_eq!(
                until,
                moment(&format!("2027-01-0{day}T18:00:00")),
                "{since}"
            );
        }
    }

    #[test]
    fn day_of_the_journal_may_be_last_year() {
        let parsed = parse(
            "Dec 31 03:00:00",
            Bound::Since,
            &in_prague("2027-01-05T14:00:00"),
        );
        assert_eq!(parsed, Ok(moment("2026-12-31T02:00:00")));
    }

    /// Returns the seconds since 1970 that systemd gives for a time in UTC.
    fn of_systemd(text: &str) -> Option<u64> {
        let mut command = Command::new("systemd-analyze");
        command.args(["timestamp", "--", text]).env("TZ", "UTC");
        let output = String::from_utf8(command.output().ok()?.stdout).unwrap();
        let (_, seconds) = output.split_once("UNIX seconds: @")?;
        seconds.split(['.', '\n']).next()?.parse().ok()
    }

    #[test]
    fn agrees_with_systemd_or_refuses() {
        if of_systemd("now").is_none() {
            return println!("skip  agrees_with_systemd_or_refuses: systemd-analyze is missing");
        }
        let accepted = "now|today|yesterday|tomorrow|00:00|23:59:59|12:00 UTC|today UTC|-1h|+3h30min|\
            -5s|11min ago|2 days ago|1 week ago|-2w|-1.5h|2026-11-23|2026-11-23 11:12|\
            2026-11-23 11:12:13.5|Mon 2026-11-23 11:12:13|2026-11-23 11:12:13 UTC|@1395716396";
        let others = "-1M|-1m|-1y|2 months ago|1 year ago|3h left|-100ms|+5|Tue 2026-11-23|epoch|\
            2026-11-23 11:12 Asia/Tokyo|2026-11-23T11:12:13+02:00|@1395716396.5|26-11-23|-1d12h";
        for text in accepted.split('|').chain(others.split('|')) {
            let at = |now: Timestamp| {
                let parsed = parse(text, Bound::Until, &now.to_zoned_datetime(TimeZone::UTC));
                parsed.ok().map(|at| at.0 / 1_000)
            };
            let (before, expected, after) = (Timestamp::now(), of_systemd(text), Timestamp::now());
            match (at(before), expected) {
                (Some(_), Some(_)) => {
                    assert!(
                        (at(before)..=at(after)).contains(&expected),
                        "{text}: {expected:?}"
                    );
                }
                (None, _) => assert!(others.split('|').any(|it| it == text), "{text}"),
                // We also accept spellings that only some versions of systemd know.
                (Some(_), None) => assert!(text.contains('T') && !text.contains("Tue"), "{text}"),
            }
        }
    }

    #[test]
    fn repeated_hour_is_the_earlier_one() {
        let now = in_prague("2026-10-26T12:00:00");
        for (zone, utc) in [("", "00:30"), ("CEST", "00:30"), ("CET", "01:30")] {
            let parsed = parse(&format!("2026-10-25 02:30 {zone}"), Bound::Since, &now);
            assert_eq!(parsed, Ok(moment(&format!("2026-10-25T{utc}"))), "{zone}");
        }
    }

    #[test]
    fn accepts_what_we_print() {
        let now = in_prague("2027-01-05T01:30:00");
        let at = moment("2026-07-01T10:20:30");
        for text in [clock::time_text(at), words::local(at)] {
            assert_eq!(parse(&text, Bound::Since, &now), Ok(at), "{text}");
        }
    }
}
