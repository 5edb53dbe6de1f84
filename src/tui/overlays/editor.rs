//! Decides whether `:config` may open the configuration in the person's editor.

use crate::tui::job::STILL_RUNNING;
use crate::tui::options::NoEditor;
use crate::tui::view::{Context, Task};
use crate::util::advice::dropscale;

/// Returns the task that opens the editor, or why that is refused.
pub fn edit_config(context: &Context) -> Result<Task, String> {
    if context.state.demo {
        return Err("The demo has no configuration file".to_owned());
    }
    if context.state.refusal().is_some() {
        return Err("dropscale only reads here, so it opens no editor".to_owned());
    }
    if context.runs_command() {
        return Err(STILL_RUNNING.to_owned());
    }
    let Some(file) = context.config.and_then(|config| config.file.clone()) else {
        let init = context.complete(dropscale("init"));
        return Err(format!("There is no configuration file. In a shell, {init} writes one"));
    };

    match &context.options.editor {
        Ok(editor) => Ok(Task::EditConfig { editor: editor.clone(), file }),
        Err(NoEditor::UnderSudo) => Err(format!(
            "dropscale runs under sudo, where an editor could start any program as that user. \
             Edit {} in a shell",
            file.display()
        )),
        Err(NoEditor::NotSet) => Err(format!(
            "Neither VISUAL nor EDITOR is set. Start dropscale with one of them, or edit {} in a \
             shell",
            file.display()
        )),
    }
}
