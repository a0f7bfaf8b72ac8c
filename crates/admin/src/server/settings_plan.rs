//! Decides where a restore puts the settings in a backup. It touches no file, so that every case is
//! a row in a table.

use std::path::{Path, PathBuf};

/// Kind of a file with settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// The known nodes of the clusters.
    Registry,
    /// The names of the clusters that were connected.
    Connected,
    Options,
    Mail,
    Hook,
}

impl Kind {
    /// Returns the kind of the file with this name in a backup. `None` if this release has no use
    /// for it.
    pub(super) fn of(name: &Path) -> Option<Self> {
        let is_in_hooks = name.parent() == Some(HOOKS.as_ref()) && name.file_name().is_some();
        match name.to_str() {
            Some(REGISTRY) => Some(Self::Registry),
            Some(CONNECTED) => Some(Self::Connected),
            Some(OPTIONS) => Some(Self::Options),
            Some(MAIL) => Some(Self::Mail),
            Some(HOOKS) => Some(Self::Hook),
            Some(_) | None => is_in_hooks.then_some(Self::Hook),
        }
    }

    pub(super) const fn title(self) -> &'static str {
        match self {
            Self::Registry => "the known clusters",
            Self::Connected => "the connected clusters",
            Self::Options => "the options",
            Self::Mail => "the mail settings",
            Self::Hook => "the hook",
        }
    }
}

/// Names of the files in a backup.
pub(super) const OPTIONS: &str = "options";
pub(super) const MAIL: &str = "mail";
pub(super) const REGISTRY: &str = "clusters";
pub(super) const CONNECTED: &str = "connected";
/// Directory with the hooks, or the only hook if `event_hook` names a program.
pub(super) const HOOKS: &str = "hooks";

pub(super) const MAIL_FILE: &str = "/etc/corosync/qdevice-mail.conf";

/// Treatment of a file that differs from the one in the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Existing {
    Replace,
    /// An arbiter that already has the identity of the backup may be another one with its own
    /// options.
    Keep,
}

/// Facts about the machine and the backup that decide a restore.
#[derive(Debug, Clone)]
pub(super) struct Facts {
    pub(super) existing: Existing,
    /// False for other users than root, and in a container.
    pub(super) may_write_etc: bool,
    /// Whether the options file of this machine sets any option.
    pub(super) has_options: bool,
    pub(super) has_served: bool,
    pub(super) options_file: PathBuf,
    /// The daemon's files with the options of this machine.
    pub(super) own: Layout,
    /// `None` if the backup has no options, or an options file that sets none.
    pub(super) saved: Option<SavedOptions>,
}

#[derive(Debug, Clone)]
pub(super) struct SavedOptions {
    pub(super) layout: Layout,
    /// Whether the options file of this machine has the same contents.
    pub(super) is_installed: bool,
    pub(super) can_listen: bool,
    /// Whether the options lead away from a database that has signed certificates. The other checks
    /// of a restore protect only the database that it writes.
    pub(super) abandons_clusters: bool,
}

/// The files that the daemon uses with certain options.
#[derive(Debug, Clone)]
pub(super) struct Layout {
    pub(super) database: PathBuf,
    /// Whether that is the database which the restore writes.
    pub(super) is_restored: bool,
    pub(super) hooks: PathBuf,
    pub(super) registry: Option<PathBuf>,
    pub(super) health: Option<PathBuf>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// Puts the file with this name in the backup at `path`.
    Put {
        kind: Kind,
        name: PathBuf,
        path: PathBuf,
    },
    /// Saves the options beside the options file, where they have no effect.
    SetOptionsAside(Obstacle),
    /// Tells the administrator why settings are not restored.
    Omit(Omission),
}

/// Reason why the options in a backup are not activated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obstacle {
    ForeignAddress,
    /// The arbiter has options or clusters that it could lose.
    InUse,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Omission {
    NotInBackup,
    /// The daemon will use this database, and not the restored one.
    OtherDatabase(PathBuf),
    NotRoot,
}

impl Facts {
    /// Returns the options of the backup, if the restore activates them.
    pub(super) fn activated(&self) -> Option<&SavedOptions> {
        let saved = self.saved.as_ref()?;
        (self.may_write_etc && self.obstacle(saved).is_none()).then_some(saved)
    }

    fn obstacle(&self, saved: &SavedOptions) -> Option<Obstacle> {
        let is_in_use = self.existing == Existing::Keep
            || self.has_options
            || self.has_served
            || saved.abandons_clusters;
        if saved.can_listen {
            is_in_use.then_some(Obstacle::InUse)
        } else {
            Some(Obstacle::ForeignAddress)
        }
    }

    /// Returns the steps that restore the files with these names.
    pub(super) fn plan(&self, names: &[&Path]) -> Vec<Step> {
        if names.is_empty() {
            return match self.existing {
                Existing::Replace => vec![Step::Omit(Omission::NotInBackup)],
                Existing::Keep => Vec::new(),
            };
        }
        let layout = self.activated().map_or(&self.own, |saved| &saved.layout);
        if !layout.is_restored {
            return vec![Step::Omit(Omission::OtherDatabase(layout.database.clone()))];
        }
        let mut steps = Vec::new();
        for name in names {
            let step = self.step(name, layout);
            steps.extend(step.filter(|step| steps.last() != Some(step)));
        }
        steps
    }

    fn step(&self, name: &Path, layout: &Layout) -> Option<Step> {
        let kind = Kind::of(name)?;
        let path = match kind {
            Kind::Registry => layout.registry.clone()?,
            // An arbiter that is in service knows better which clusters use it.
            Kind::Connected if self.existing == Existing::Keep => return None,
            Kind::Connected => layout.health.clone()?,
            Kind::Options | Kind::Mail | Kind::Hook if !self.may_write_etc => {
                return Some(Step::Omit(Omission::NotRoot));
            }
            Kind::Options => {
                let saved = self.saved.as_ref().filter(|saved| !saved.is_installed)?;
                if let Some(obstacle) = self.obstacle(saved) {
                    return Some(Step::SetOptionsAside(obstacle));
                }
                self.options_file.clone()
            }
            Kind::Mail => MAIL_FILE.into(),
            Kind::Hook if name == Path::new(HOOKS) => layout.hooks.clone(),
            Kind::Hook => layout.hooks.join(name.file_name()?),
        };
        let name = name.to_owned();
        Some(Step::Put { kind, name, path })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(dir: &str) -> Layout {
        Layout {
            database: format!("/{dir}/db").into(),
            is_restored: true,
            hooks: format!("/{dir}/hooks").into(),
            registry: Some(format!("/{dir}/clusters").into()),
            health: Some(format!("/{dir}/health").into()),
        }
    }

    /// Plans a restore by root on a new machine, after a change of these facts.
    fn plan(names: &[&str], change: fn(&mut Facts)) -> Vec<String> {
        let mut facts = Facts {
            existing: Existing::Replace,
            may_write_etc: true,
            has_options: false,
            has_served: false,
            options_file: "/options".into(),
            own: layout("own"),
            saved: Some(SavedOptions {
                layout: layout("saved"),
                is_installed: false,
                can_listen: true,
                abandons_clusters: false,
            }),
        };
        change(&mut facts);
        let shown = |step| match step {
            Step::Put { kind, path, .. } => format!("{kind:?} {}", path.display()),
            Step::SetOptionsAside(obstacle) => format!("{obstacle:?}"),
            Step::Omit(omission) => format!("{omission:?}"),
        };
        let names: Vec<&Path> = names.iter().map(Path::new).collect();
        facts.plan(&names).into_iter().map(shown).collect()
    }

    fn saved(facts: &mut Facts) -> &mut SavedOptions {
        facts.saved.as_mut().unwrap()
    }

    #[test]
    fn facts_decide_where_settings_go() {
        type Row<'a> = (fn(&mut Facts), &'a [&'a str]);
        let (registry, hook) = ("Registry /own/clusters", "Hook /own/hooks/a");
        let activated = [
            "Registry /saved/clusters",
            "Hook /saved/hooks/a",
            "Options /options",
        ];
        let in_use = [registry, hook, "InUse"];
        let rows: [Row<'_>; 12] = [
            (|_| (), &activated),
            (|it| it.own.is_restored = false, &activated),
            (|it| it.has_options = true, &in_use),
            (|it| it.has_served = true, &in_use),
            (|it| it.existing = Existing::Keep, &in_use),
            (|it| saved(it).abandons_clusters = true, &in_use),
            (
                |it| saved(it).can_listen = false,
                &[registry, hook, "ForeignAddress"],
            ),
            (
                |it| (it.has_options, saved(it).is_installed) = (true, true),
                &[registry, hook],
            ),
            (|it| it.saved = None, &[registry, hook]),
            (|it| it.may_write_etc = false, &[registry, "NotRoot"]),
            (
                |it| saved(it).layout.is_restored = false,
                &["OtherDatabase(\"/saved/db\")"],
            ),
            (|it| saved(it).layout.registry = None, &activated[1..]),
        ];
        for (row, (change, expected)) in rows.into_iter().enumerate() {
            let planned = plan(&["clusters", "hooks/a", "options"], change);
            assert_eq!(planned, expected, "row {row}");
        }
    }

    #[test]
    fn names_cannot_leave_their_place() {
        for (names, expected) in [
            (&[][..], &["NotInBackup"][..]),
            (&["mail"], &["Mail /etc/corosync/qdevice-mail.conf"]),
            (&["connected"], &["Connected /saved/health"]),
            (&["hooks"], &["Hook /saved/hooks"]),
            (&["hooks/mail"], &["Hook /saved/hooks/mail"]),
            (
                &["later", "hooks/..", "hooks/../a", "/hooks/a", "hooks/a/b"],
                &[],
            ),
        ] {
            assert_eq!(plan(names, |_| ()), expected, "{names:?}");
        }
        for names in [&[][..], &["connected"]] {
            assert!(plan(names, |it| it.existing = Existing::Keep).is_empty());
        }
    }
}
