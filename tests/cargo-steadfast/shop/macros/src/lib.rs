//! A macro that uses tokio in the compiler, as those of sqlx do.

#[proc_macro]
pub fn seven(_: proc_macro::TokenStream) -> proc_macro::TokenStream {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.unwrap().block_on(async { "7".parse().unwrap() })
}
