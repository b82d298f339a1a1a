# `sluice audit` on generated captures, and its HTML report in headless Chromium.
if(TARGET sluice_command)
    foreach(name IN ITEMS audit_captures audit_page)
        sluice_add_interop_test(${name} TIMEOUT 300
            COMMAND python3 -B ${PROJECT_SOURCE_DIR}/interop/${name}.py $<TARGET_FILE:sluice_command>)
    endforeach()
endif()
