//! Generates the JavaScript that loads a Worker written in Rust, for the example and the tests. Applications use
//! `worker-build`, which downloads its tools.

use std::error::Error;
use std::path::PathBuf;
use std::{env, fs};

use wasm_bindgen_cli_support::Bindgen;

/// Like `RUN_TO_COMPLETION=1 worker-build`, this keeps a handler running after its visitor has disconnected.
const ENTRY_POINT: &str = r#"import { fetch, initSync } from "./glue.js";
import module from "./glue_bg.wasm";

initSync({ module });
export default {
  fetch(request, env, context) {
    const response = fetch(request, env, context);
    context.waitUntil(response);
    return response;
  },
};
"#;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<PathBuf> = env::args_os().skip(1).map(PathBuf::from).collect();
    let [module, folder] = arguments.as_slice() else {
        return Err("usage: worker-glue MODULE.wasm FOLDER, which writes FOLDER/worker.js".into());
    };
    let mut bindgen = Bindgen::new();
    bindgen.input_path(module).out_name("glue").web(true)?.omit_default_module_path(true);
    bindgen.demangle(false).remove_name_section(true).generate(folder)?;
    Ok(fs::write(folder.join("worker.js"), ENTRY_POINT)?)
}
