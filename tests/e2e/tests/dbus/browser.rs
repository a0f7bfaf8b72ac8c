//! Headless Chromium, controlled through a pipe. [Chrome `DevTools` Protocol]

use libqdevice::base::Time;
use qdevice_system::clock;
use serde_json::{Value, json};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;
use test_support::process::Process;

/// A page in a browser.
pub(crate) struct Browser {
    commands: ChildStdin,
    answers: BufReader<ChildStdout>,
    session: Value,
    /// Script errors and blocked content.
    faults: Vec<String>,
    _process: Process,
}

impl Browser {
    pub(crate) fn open(url: &str) -> Self {
        // Chromium reads commands from descriptor 3 and writes answers to descriptor 4.
        let script = "exec chromium --headless --no-sandbox --disable-gpu --no-first-run --disable-sync \
            --disable-background-networking --disable-component-update --user-data-dir=/run/browser \
            --remote-debugging-pipe about:blank 3<&0 4>&1 </dev/null >/dev/null 2>&1";
        let mut command = Command::new("sh");
        command.args(["-c", script]).env("HOME", "/run");
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = Process::start(&mut command).unwrap();
        let mut browser = Self {
            commands: process.stdin.take().unwrap(),
            answers: BufReader::new(process.stdout.take().unwrap()),
            session: Value::Null,
            faults: Vec::new(),
            _process: process,
        };
        let created = browser.call("Target.createTarget", json!({"url": "about:blank"}));
        let target = json!({"targetId": created["targetId"], "flatten": true});
        browser.session = browser.call("Target.attachToTarget", target)["sessionId"].clone();
        browser.call("Runtime.enable", json!({}));
        browser.call("Log.enable", json!({}));
        browser.resize(1280, 900);
        browser.call("Page.navigate", json!({"url": url}));
        browser
    }

    pub(crate) fn resize(&mut self, width: u32, height: u32) {
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.call("Emulation.setDeviceMetricsOverride", size);
    }

    /// Sends a command and returns the result. `Null` if it failed.
    pub(crate) fn call(&mut self, method: &str, parameters: Value) -> Value {
        let mut command = json!({"id": 1, "method": method, "params": parameters});
        if !self.session.is_null() {
            command["sessionId"] = self.session.clone();
        }
        write!(self.commands, "{command}\0").unwrap();
        loop {
            let mut answer = Vec::new();
            self.answers.read_until(0, &mut answer).unwrap();
            answer.pop();
            let mut answer: Value = serde_json::from_slice(&answer).unwrap();
            if answer["id"] == 1 {
                return answer["result"].take();
            }
            let parameters = &answer["params"];
            if answer["method"] == "Runtime.exceptionThrown"
                || parameters["entry"]["source"] == "security"
            {
                self.faults.push(parameters.to_string());
            }
        }
    }

    /// Runs a script in the page and returns its result.
    pub(crate) fn run(&mut self, script: &str) -> Value {
        let script = json!({"expression": script, "returnByValue": true, "awaitPromise": true});
        self.call("Runtime.evaluate", script)["result"]["value"].take()
    }

    /// Waits until a script returns true. Returns the time that this took, in milliseconds.
    #[expect(clippy::disallowed_methods, reason = "the page changes at any time")]
    pub(crate) fn until(&mut self, script: &str) -> u64 {
        let start: Time = clock::now();
        while self.run(script) != json!(true) {
            let waited = clock::now().since(start);
            // With 300 clusters, the page needs half a minute on a very busy machine.
            if waited > 120_000 {
                let page = self.run("document.body.innerText");
                panic!("not true: {script}\n{page:#}\n{:#?}", self.faults);
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        clock::now().since(start)
    }

    /// Saves a picture of the window as PNG.
    pub(crate) fn save(&mut self, file: &Path) {
        let picture = self.call("Page.captureScreenshot", json!({"format": "png"}));
        let mut decoder = Command::new("base64");
        decoder.arg("--decode").stdin(Stdio::piped());
        let mut decoder = decoder.stdout(File::create(file).unwrap()).spawn().unwrap();
        let text = picture["data"].as_str().unwrap();
        decoder
            .stdin
            .take()
            .unwrap()
            .write_all(text.as_bytes())
            .unwrap();
        assert!(decoder.wait().unwrap().success());
    }

    /// Presses a key.
    pub(crate) fn press(&mut self, key: &str) {
        let (code, text) = match key {
            "Tab" => (9, ""),
            "Enter" => (13, "\r"),
            "ArrowUp" => (38, ""),
            "ArrowRight" => (39, ""),
            _ => panic!("unknown key {key}"),
        };
        let mut event = json!({"type": "keyDown", "key": key, "windowsVirtualKeyCode": code});
        if !text.is_empty() {
            event["text"] = json!(text);
        }
        self.call("Input.dispatchKeyEvent", event.clone());
        event["type"] = json!("keyUp");
        self.call("Input.dispatchKeyEvent", event);
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            assert!(self.faults.is_empty(), "{:#?}", self.faults);
        }
    }
}
