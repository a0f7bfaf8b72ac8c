//! The procedure of every command: look, plan, judge, apply, and look again.

use super::apply::Machine;
use super::judge::{Standing, judge};
use super::load::BUSY;
use super::plan::{plan, share_tls};
use super::retry::retry;
use super::step::{Edit, Edits, Goal, Plan, Step};
use super::wait::{State, Wait};
use super::wish::Wish;
use super::{answers, conf_file, result};
use crate::site::{ConfFile, Corosync, Node, Site, Votequorum, arbiters_of};
use anyhow::{Context as _, Result, bail};
use qdevice_cli::change::Change;
use qdevice_cli::cli::Context;
use qdevice_pki::certs::JoinToken;
use qdevice_system::answer::{Source, TextRequest};
use qdevice_system::daemon_options::qdevice_socket;
use qdevice_system::ipc::Command;
use qdevice_system::problem::Problem;
use std::path::PathBuf;
use std::time::Duration;

/// Brings this node to the state that the administrator wishes, and reports what is left to do.
pub(super) fn run(
    context: &Context,
    votequorum: Votequorum,
    change: &mut Change,
    wish: Wish,
    token: Option<&JoinToken>,
) -> Result<()> {
    // For another user, the look would find too much unknown.
    if !rustix::process::geteuid().is_root() {
        let reason = "Only root can change the quorum device";
        bail!(Problem::by_hand(reason, "run this command as root"));
    }
    let mut procedure = Procedure {
        socket: qdevice_socket(&context.socket),
        votequorum,
        change,
        wish,
        token,
        said: Vec::new(),
        expected: Standing::default(),
    };
    procedure.run()
}

#[derive(Debug)]
struct Procedure<'a> {
    socket: PathBuf,
    votequorum: Votequorum,
    change: &'a mut Change,
    wish: Wish,
    token: Option<&'a JoinToken>,
    /// Questions that are answered, and notes that are shown.
    said: Vec<String>,
    /// The quorum and the vote that the node should keep through the steps.
    expected: Standing,
}

impl Procedure<'_> {
    fn run(&mut self) -> Result<()> {
        let (before, mut plan) = self.perform()?;
        if self.change.is_dry_run() {
            return result::report_goal(&before, &plan.goal, self.change);
        }
        let mut state = None;
        if plan.goal == Goal::Running {
            let wait = self.wait(&before);
            let takes_over = self.wish.takes_over();
            self.change.wait_for("For the vote, or for the other nodes");
            let has_peers = before
                .node()?
                .is_some_and(|node| !node.peers().is_empty() && !node.absent().is_empty());
            let mut now = match wait.until_steady() {
                // The arbiter may wait because of an earlier one that only another node knows.
                Err(error) if takes_over && has_peers => {
                    bail!(
                        "{error:#}. If the previous arbiter is off, try this command on another node that is up"
                    )
                }
                other => other?,
            };
            // Only a daemon that runs has shown which nodes are missing.
            if takes_over && matches!(now, State::JoiningWithout(_)) {
                plan.steps.extend(self.perform()?.1.steps);
                now = wait.until_steady()?;
            }
            if takes_over && matches!(now, State::NeedsTakeOver(_)) {
                now = wait.take_over(self.change)?;
            }
            // Only the start of the daemon has shown that it endangers the other nodes.
            if matches!(now, State::OtherNodeList(_)) {
                let stop = [Step::Disable, Step::StopDaemon];
                self.machine(&before).apply(&stop, self.change)?;
                return result::report_vote(&before, &self.look(), &now, self.change);
            }
            if before
                .node()?
                .is_some_and(|node| node.conf.file == ConfFile::CopyOfShared)
            {
                self.share_arbiters()?;
            }
            state = Some(now);
        }
        if plan.goal == Goal::Removed && plan.steps.contains(&Step::Load) {
            self.reload_if_last()?;
        }
        let after = self.look_again(&plan.steps)?;
        if !plan.steps.is_empty() {
            self.check_standing(&before, &after)?;
        }
        match (&state, &plan.goal) {
            (Some(state), _) => result::report_vote(&before, &after, state, self.change),
            (None, Goal::Removed) => {
                result::report_removal(&before, &after, self.votequorum, self.change)
            }
            (None, goal) => result::report_goal(&after, goal, self.change),
        }
    }

    fn wait<'s>(&self, before: &'s Site) -> Wait<'s> {
        Wait::new(before, self.socket.clone(), self.votequorum)
    }

    /// Performs the missing steps. Returns the site before the first one, and the last plan.
    fn perform(&mut self) -> Result<(Site, Plan)> {
        let (site, plan) = self.decide()?;
        // Only the new certificate shows which arbiters accept the node.
        if let (Some((steps, is_other_ca)), false) =
            (plan.up_to_enrolment(), self.change.is_dry_run())
        {
            if let Err(error) = self.machine(&site).apply(steps, self.change) {
                if steps.iter().any(Step::begins_wait) {
                    self.change.note(
                        "This node may remain without its vote until this command has succeeded. To keep the previous arbiter \
                         instead, run corosync-qdevice-tool join without a token once that arbiter is working again.",
                    );
                }
                return Err(error);
            }
            self.wish.note_certificate(is_other_ca);
            self.token = None;
            let (enrolled, rest) = self.decide()?;
            self.machine(&enrolled).apply(&rest.steps, self.change)?;
            return Ok((site, rest));
        }
        let is_removal = matches!(plan.goal, Goal::Removed | Goal::DaemonOff(_));
        if is_removal && plan.steps.contains(&Step::StopDaemon) && !self.change.is_dry_run() {
            // The daemon then closes its alarms when it stops. The C daemon rejects the request,
            // which must not prevent the removal.
            let _ = Source::at(&self.socket).text(&TextRequest::brief(Command::Forget));
        }
        self.machine(&site).apply(&plan.steps, self.change)?;
        Ok((site, plan))
    }

    /// Looks, plans and judges. Returns a plan to whose dangers the administrator has agreed.
    fn decide(&mut self) -> Result<(Site, Plan)> {
        loop {
            let site = self.look();
            let answers = answers::ask(&site, &self.wish, self.token);
            self.wish.note_terms(answers.terms.clone());
            let plan = match plan(&site, &self.wish, &answers) {
                // The arbiter knows a node that has joined since the look. It would pass for a node
                // of another cluster.
                Err(_) if self.has_peer_joined(&site) => continue,
                other => other?,
            };
            let dangers = judge(&site, &answers, &[&plan.steps[..], &plan.by_hand].concat())?;
            let mut questions = [plan.questions.clone(), dangers.questions].concat();
            let mut notes = plan.notes.clone();
            let warnings = [plan.warnings.clone(), dangers.warnings].concat();
            if Change::has_terminal() {
                questions.extend(warnings);
            } else {
                notes.extend(warnings);
            }
            for step in &plan.steps {
                notes.extend(self.machine(&site).check(step)?);
            }
            questions.retain(|question| !self.said.contains(question));
            notes.retain(|note| !self.said.contains(note));
            for note in &notes {
                self.change.note(note);
            }
            if !questions.is_empty() {
                self.change.confirm(&questions.join("\n"))?;
            }
            // The cluster may have changed while the question was open.
            let is_outdated = !questions.is_empty() && self.change.asks();
            self.said.extend(questions.into_iter().chain(notes));
            if !is_outdated {
                self.expected = Standing::through(&site, &answers, &plan.steps);
                return Ok((site, plan));
            }
        }
    }

    /// Whether another node has got its device since the look at `site`.
    fn has_peer_joined(&self, site: &Site) -> bool {
        let without_device =
            |site: &Site| site.node().ok().flatten().map(Node::peers_without_device);
        let before = without_device(site).unwrap_or_default();
        !before.is_empty()
            && without_device(&self.look()).is_some_and(|now| now.len() < before.len())
    }

    /// Looks at the site. Waits while corosync starts or forms a membership.
    fn look(&self) -> Site {
        if Corosync::look(self.votequorum).is_err() {
            self.change.wait_for("For corosync to respond");
        }
        let look = || match Site::look(&self.socket, self.votequorum) {
            site if site.corosync.is_ok() => Ok(site),
            site => Err(Box::new(site)),
        };
        retry(BUSY, look).unwrap_or_else(|site| *site)
    }

    /// Makes the reload that the plan has left to another node, if all of them have removed the
    /// device at the same time.
    ///
    /// The node that finishes last sees no daemon. So a reload follows the last change of a file.
    fn reload_if_last(&mut self) -> Result<()> {
        let site = self.look();
        if site.node()?.is_some_and(|node| !node.has_working_peer()) {
            self.machine(&site).apply(&[Step::Reload], self.change)?;
        }
        Ok(())
    }

    /// Copies the arbiters of this node to the shared file of Proxmox VE, which becomes writable
    /// with the quorum.
    fn share_arbiters(&mut self) -> Result<()> {
        let site = self.look();
        let Some(node) = site.node()? else {
            return Ok(());
        };
        if node.conf.file == ConfFile::CopyOfShared {
            self.change.note(
                "/etc/pve is read-only without quorum, so only this node's copy of the file is up to date. Run this command \
                 again when the cluster is quorate. Otherwise Proxmox VE will restore the old file.",
            );
            return Ok(());
        }
        let port = node
            .conf
            .config(&node.conf.local, &site.daemon.settings)?
            .port;
        let mut edits = vec![Edit::SetArbiters(arbiters_of(&node.conf.local), Some(port))];
        if self.wish.has_token() {
            edits.extend(share_tls(node));
        }
        conf_file::change(node.conf.file, &Edits(edits), self.change)
    }

    /// Fails unless the site shows the effect of every step.
    fn look_again(&self, steps: &[Step]) -> Result<Site> {
        // A daemon deletes the marker a moment after the end of its wait.
        let look = || match self.look() {
            site if site.daemon.has_unread_wait() => Err(Box::new(site)),
            site => Ok(site),
        };
        let site = retry(DELETION_TIME, look).unwrap_or_else(|site| *site);
        // A corosync that does not answer shows nothing about the steps.
        site.node()
            .context("All steps were completed, but their result is unknown")?;
        if let Some(step) = Step::first_without_effect(steps, &site) {
            let reason = format!("{} Another program may have interfered", step.failure());
            let fix = "run this command again, or corosync-qdevice-tool doctor";
            bail!(Problem::by_hand(reason, fix));
        }
        Ok(site)
    }

    /// Fails if the steps have cost the quorum or the vote for a reason that the judge has not
    /// seen.
    ///
    /// votequorum keeps the vote of a stopped daemon for some seconds, so its own word is not
    /// enough.
    fn check_standing(&self, before: &Site, after: &Site) -> Result<()> {
        let absent = |site: &Site| site.node().ok().flatten().map(Node::absent);
        let check = |site: &Site| match self.expected.loss(Standing::of(site)) {
            // The command cannot prevent that a node fails meanwhile.
            Some(loss) if absent(site) == absent(before) => bail!(result::loss_text(site, loss)),
            Some(_) | None => Ok(()),
        };
        check(after).or_else(|_| retry(RECONNECT_TIME, || check(&self.look())))
    }

    fn machine<'s>(&self, site: &'s Site) -> Machine<'s>
    where
        Self: 's,
    {
        Machine {
            site,
            token: self.token,
            votequorum: self.votequorum,
        }
    }
}

/// Time in which a new daemon gets the vote of arbiters that work.
const RECONNECT_TIME: Duration = Duration::from_secs(15);

const DELETION_TIME: Duration = Duration::from_secs(2);
