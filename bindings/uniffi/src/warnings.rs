//! Forwards warnings to the application's logger.

use log::{Level, LevelFilter, Log, Metadata, Record};

/// Receives baokit's warnings, such as an ignored setting. They never contain secret values or tokens.
#[uniffi::export(callback_interface)]
pub trait WarningHandler: Send + Sync {
    /// Handles one warning.
    fn warn(&self, text: String);
}

struct Bridge(Box<dyn WarningHandler>);

impl Log for Bridge {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.level() <= Level::Warn && metadata.target().starts_with("baokit")
    }

    fn log(&self, record: &Record<'_>) {
        if self.enabled(record.metadata()) {
            self.0.warn(record.args().to_string());
        }
    }

    fn flush(&self) {}
}

/// Sends all later warnings to `handler`. Only the first call has an effect. Without a handler, warnings are discarded.
#[uniffi::export]
pub fn set_warning_handler(handler: Box<dyn WarningHandler>) {
    if log::set_boxed_logger(Box::new(Bridge(handler))).is_ok() {
        log::set_max_level(LevelFilter::Warn);
    }
}
